package crontab

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"highlander/internal/cronline"
	"highlander/internal/safeerr"
)

func TestSourcesHaveNoSecretsAndFit(t *testing.T) {
	text := "# the shop\n" +
		"@daily cd /srv/shop/releases/current && python3 manage.py send_mail --tenant a --token hunter >> /var/log/shop.log\n" +
		"@daily mysql -phunter shop%hunter\n" +
		"# highlander: --private-output\n@daily ./backup hunter\n"

	file := File{CheckOnly: true, NewJob: func(_ *time.Location, flags []string) (Job, error) {
		return Job{PrivateOutput: slices.Contains(flags, "--private-output")}, nil
	}}
	jobs, _, err := file.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}

	want := []string{
		"line 2: … python3 manage.py send_mail --tenant a --token xxxxx …",
		"line 3: mysql -pxxxxx shop",
		"line 5",
	}
	for i, job := range jobs {
		if got := job.Source.Describe(); got != want[i] {
			t.Errorf("\n got %s\nwant %s", got, want[i])
		}
	}
}

func TestLongCommandKeepsItsProgramAndFirstArguments(t *testing.T) {
	for _, c := range []struct{ command, want string }{
		{"cd /srv && A=1 nice ./report > /dev/null 2>&1", "cd /srv && A=1 nice ./report > /dev/null 2>&1"},
		{
			"cd /home/deploy/billing/current && source /home/deploy/.venvs/billing/bin/activate && python manage.py charge >> /var/log/charge.log 2>&1",
			"… python manage.py charge …",
		},
		{
			"/usr/bin/flock -n /var/lock/shop-nightly.lock /usr/bin/nice -n 19 /opt/shop/bin/rebuild-search-index --config /etc/shop/production.yaml >/dev/null 2>&1",
			"… rebuild-search-index --config /etc/shop/production.yaml …",
		},
		{
			"RESTIC_PASSWORD=xxxxx RESTIC_REPOSITORY=/mnt/restic /usr/local/bin/restic backup /srv/shop/uploads --exclude-caches --tag nightly",
			"… restic backup /srv/shop/uploads --exclude-caches --tag nightly",
		},
		{
			"mysqldump -u root -pxxxxx --all-databases | gzip > /var/backups/mysql/all-$(date +%F).sql.gz",
			"mysqldump -u root -pxxxxx --all-databases | gzip …",
		},
		{
			"/bin/bash -l -c 'cd /var/www/app/current && RAILS_ENV=production bundle exec rake reports:daily --silent'",
			"/bin/bash -l -c '… bundle exec rake reports:daily --silent'",
		},
		{
			"/usr/bin/python3 /home/deploy/projects/warehouse/releases/current/tools/maintenance/recount.py --all",
			"python3 …/recount.py --all",
		},
		{
			"wget --quiet --no-check-certificate --timeout=600 --tries=1 https://shop.example/cron.php?task=mail",
			"wget --quiet --no-check-certificate … https://shop.example/cron.php?task=mail",
		},
		{
			"php artisan invoices:send --queue=billing --tenant=north --chunk=500 --no-interaction --format pdf",
			"php artisan invoices:send --queue=billing --tenant=north --chunk=500 … pdf",
		},
		{
			"docker compose -f docker-compose.production.yml exec -T web python manage.py clearsessions",
			"docker compose -f docker-compose.production.yml exec -T web … clearsessions",
		},
	} {
		if got := shorten(c.command); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.command, got, c.want)
		}
	}
}

func FuzzShortenedCommandFits(f *testing.F) {
	f.Add("cd /srv && ./" + strings.Repeat("ä.", 50) + " done")
	f.Add(strings.Repeat("cd /a; ", 20))
	f.Add(strings.Repeat("> a ", 30))
	f.Fuzz(func(t *testing.T, command string) {
		if got := shorten(safeerr.HideSecrets(command)); len(got) > cronline.MaxCommandLen || !utf8.ValidString(got) {
			t.Errorf("got %q", got)
		}
	})
}
