package crontab

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSourcesTellLinesApart(t *testing.T) {
	const app = "@daily cd /srv/shop/releases/current && /srv/shop/venv/bin/python3 manage.py "
	const log = " --settings=shop.production >> /var/log/shop/cron.log 2>&1\n"
	text := "# the shop\n" +
		app + "send_mail --tenant a" + log +
		app + "send_mail --tenant b" + log +
		app + "purge" + log +
		"@daily mysql -phunter shop%hunter\n" +
		"# highlander: --private-output\n@daily ./backup hunter\n" +
		"@daily ./import " + strings.Repeat("ä.", 50) + " done\n"

	file := File{CheckOnly: true, NewJob: func(_ *time.Location, flags []string) (Job, error) {
		return Job{PrivateOutput: slices.Contains(flags, "--private-output")}, nil
	}}
	jobs, _, err := file.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}

	want := []string{
		"line 2: … && /srv/shop/venv/bin/python3 manage.py send_mail --tenant a …",
		"line 3: … && /srv/shop/venv/bin/python3 manage.py send_mail --tenant b …",
		"line 4: cd /srv/shop/releases/current && /srv/shop/venv/bin/python3 manage.py purge …",
		"line 5: mysql -pxxxxx shop",
		"line 7",
		"line 8: ./import ä.ä.ä.ä.ä.….ä.ä.ä.ä.ä.ä.ä.ä.ä.ä.ä.ä.ä.ä.ä. done",
	}
	for i, job := range jobs {
		if got := job.Source.Describe(); got != want[i] {
			t.Errorf("\n got %s\nwant %s", got, want[i])
		}
	}
}
