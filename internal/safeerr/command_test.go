package safeerr

import (
	"strings"
	"testing"
)

func TestSecretsInCommandsAreHidden(t *testing.T) {
	for command, want := range map[string]string{
		`mysqldump -uroot -phunter shop | gzip > /b/shop.gz`:         `mysqldump -uroot -pxxxxx shop | gzip > /b/shop.gz`,
		`mysql -u root -p'hunter two' shop`:                          `mysql -u root -pxxxxx shop`,
		`mysql --password=hunter --host=db`:                          `mysql --password=xxxxx --host=db`,
		`mysqladmin password hunter`:                                 `mysqladmin password xxxxx`,
		`PGPASSWORD=hunter pg_dump -d shop`:                          `PGPASSWORD=xxxxx pg_dump -d shop`,
		`export X="hunter two"; ./sync`:                              `export X=xxxxx; ./sync`,
		`docker run -e DB=hunter app`:                                `docker run -e DB=xxxxx app`,
		`java -Ddb.password=hunter -jar app.jar`:                     `java -Ddb.password=xxxxx -jar app.jar`,
		`curl -u bob:hunter https://shop.example/cron/mail`:          `curl -u bob:xxxxx https://shop.example/cron/mail`,
		`curl -fsSu 'bob:hunter two' shop.example`:                   `curl -fsSu bob:xxxxx shop.example`,
		`curl -ubob:hunter --user=bob:hunter shop.example`:           `curl -ubob:xxxxx --user=bob:xxxxx shop.example`,
		`curl -H "Authorization: Bearer hunter" -H X-Key:hunter a`:   `curl -H xxxxx -H xxxxx a`,
		`curl -d '{"key":"hunter"}' -d k=hunter a`:                   `curl -d xxxxx -d k=xxxxx a`,
		`wget --header="Authorization: Basic hunter" a`:              `wget --header=xxxxx a`,
		`wget -qO- "https://shop.example/cron.php?a=1&key=hunter"`:   `wget -qO- "https://shop.example/cron.php?xxxxx"`,
		`wget https://shop.example/?a=1&k=hunter`:                    `wget https://shop.example/?xxxxx&k=xxxxx`,
		`wget 'https://shop.example/?to=a@b&hunter'`:                 `wget 'https://xxxxx'`,
		`curl 'https://a.example/?k=hunter&task=mail&job=Hunter2'`:   `curl 'https://a.example/?xxxxx&task=mail&xxxxx'`,
		`influx backup -t hunter_Zk3vQ9-x7LmP0aB== /b`:               `influx backup -t xxxxx=xxxxx /b`,
		`wget shop.example/cron.php?key=hunter`:                      `wget shop.example/cron.php?xxxxx`,
		`curl cronitor.link/p/Hunter1/mail`:                          `curl cronitor.link/p/xxxxx/mail`,
		`curl https://hc-ping.com/5bf66975-d4c7-4bf5-bcc8-b8d8a82e`:  `curl https://hc-ping.com/xxxxx`,
		`curl https://hooks.slack.com/services/T01/B02/Hunter`:       `curl https://hooks.slack.com/services/xxxxx/xxxxx/xxxxx`,
		`git pull https://hunter@git.example/shop.git`:               `git pull https://xxxxx@git.example/shop.git`,
		`DB_URL=postgres://bob:hun/ter@db/shop ./report`:             `DB_URL=postgres://xxxxx@db/shop ./report`,
		`./migrate bob:hunter@db/shop`:                               `./migrate bob:xxxxx@db/shop`,
		`sqlplus -s scott/hunter @report.sql`:                        `sqlplus -s scott/xxxxx @report.sql`,
		`smbclient -U bob%hunter //nas/b; lftp -u bob,hunter nas`:    `smbclient -U bob%xxxxx //nas/b; lftp -u bob,xxxxx nas`,
		`sshpass -p hunter ssh nas; redis-cli -a hunter save`:        `sshpass -p xxxxx ssh nas; redis-cli -a xxxxx save`,
		`ldapsearch -whunter2; zip -P hunter a.zip`:                  `ldapsearch -wxxxxx; zip -P xxxxx a.zip`,
		`openssl enc -pass pass:hunter`:                              `openssl enc -pxxxxx xxxxx`,
		`./sync --api-key hunter --all`:                              `./sync --api-key xxxxx --all`,
		`echo -n hunter two | gpg --batch`:                           `echo xxxxx xxxxx xxxxx | gpg --batch`,
		`kinit bob <<< hunter`:                                       `kinit bob <<< xxxxx`,
		`psql -c "ALTER USER bob PASSWORD 'hunter'"`:                 `psql -c "ALTER USER bob PASSWORD xxxxx"`,
		`bash -lc 'cd /app && TOKEN=hunter rake mail:send'`:          `bash -lc 'cd /app && TOKEN=xxxxx rake mail:send'`,
		`su bob -c "mysql -p\"hunter two\" shop"`:                    `su bob -c "mysql -pxxxxx shop"`,
		`./sync ghp_16C7e42F292c6912E7710c8 'hunter' hunter!2 "open`: `./sync xxxxx xxxxx xxxxx xxxxx`,
		`./sync # the password is hunter`:                            `./sync`,
	} {
		if got := HideSecrets(command); got != want || strings.Contains(got, "hunter") {
			t.Errorf("%s\n got %s\nwant %s", command, got, want)
		}
	}
}

func TestOrdinaryCommandsAreShown(t *testing.T) {
	for _, command := range []string{
		`cd /srv/app && python3 manage.py clear_tokens --tenant=a >> /var/log/app.log 2>&1`,
		`/bin/bash -l -c 'cd /app/releases/current && RAILS_ENV=production bundle exec rake db:backup'`,
		`curl -s "https://shop.example/cron.php?task=purge"`,
		`php artisan auth:clear-resets`,
		`test -x /usr/sbin/anacron || ( cd / && run-parts --report /etc/cron.daily )`,
		`find /tmp -name '*.log' -mtime +7 -print -delete`,
		`mkdir -p /b && rsync -avu /srv/ bob@nas:/b/$(date +%F)`,
		`[ -d /run/app ] && flock -n /run/app.lock sudo -u www-data $HOME/bin/SendDailyReport`,
		`curl -fsS https://shop.example:8443/api/v1/send-mail`,
		`PATH=/usr/bin dd if=/dev/sda of=/b/disk.img`,
	} {
		if got := HideSecrets(command); got != command {
			t.Errorf("\n got %s\nwant %s", got, command)
		}
	}
}

func FuzzHideSecrets(f *testing.F) {
	f.Add(`sh -c "a -u 'b:c' \"" -p`)
	f.Fuzz(func(t *testing.T, rest string) {
		if got := HideSecrets("mysql -phunter " + rest); !strings.HasPrefix(got, "mysql -pxxxxx") {
			t.Errorf("got %s", got)
		}
	})
}
