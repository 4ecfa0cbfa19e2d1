package safeerr

import (
	"slices"
	"strings"
	"testing"
)

func TestWhatIsShownOfACommand(t *testing.T) {
	for _, c := range []struct{ command, want string }{
		{`cd /srv && php artisan feeds:import --token=X`, `cd srv && php artisan feeds:import …`},
		{`"$APP/bin/locked" "$APP/1.lock" "$APP/bin/expire-carts"`, `locked 1.lock expire-carts`},
		{`r1/send-invoices north`, `send-invoices north`},
		{`php bin/console cache:clear`, `php console cache:clear`},
		{`A=1 B="x y" python3 manage.py send_mail >> /var/log/app.log 2>&1`, `… python3 manage.py send_mail …`},
		{`flock -n /run/app.lock sudo -u www ${HOME}/bin/SendReport`, `flock … app.lock … SendReport`},
		{`pg_dump -d shop|gzip best>/b/$(date +%F).gz`, `pg_dump … | gzip best …`},
		{`[ -x ~/sync ]||(cd ../büro/&&./sync all)`, `[ … sync … || cd büro && sync all`},
		{`sleep $((RANDOM % 60)); ./sync &>/dev/null &`, `sleep … ; sync … &`},
		{`bash -lc 'cd /app && rake mail:send'`, `bash …`},
		{`curl https://shop.example/mail shop.example/mail localhost:80/mail //shop/mail`, `curl …`},
		{`./sync -p ';' word "open; word`, `sync …`},
		{`cp a a # twice; really`, `cp a a …`},
	} {
		if got := Command(c.command); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.command, got, c.want)
		}
	}
}

// commandsWithSecret has usual ways to pass a secret in a crontab.
var commandsWithSecret = []string{
	`mysqldump -uroot -pSECRET shop | gzip > /b/shop.gz`,
	`mysql -u root -p'two SECRET' shop`,
	`mysql --password=SECRET --host=db`,
	`mysqladmin -u root password SECRET`,
	`mongodump --uri mongodb://bob:SECRET@db/shop`,
	`psql "host=db password=SECRET"`,
	`psql postgres://bob:SECRET@db/shop`,
	`psql -c "ALTER USER bob PASSWORD 'SECRET'"`,
	`redis-cli -a SECRET save`,
	`sqlplus -s scott/SECRET @report.sql`,
	`expdp scott/SECRET@orcl`,
	`sqlcmd -S db -U sa -P SECRET`,
	`influx backup -t SECRET /b`,
	`./migrate 'bob:SECRET@tcp(db)/shop'`,
	`./etl "Server=db;Uid=bob;Pwd=SECRET"`,
	`java -Ddb.password=SECRET -jar app.jar`,

	`PGPASSWORD=SECRET pg_dump shop`,
	`KEY="two SECRET" ./sync`,
	`KEY=two\ SECRET ./sync`,
	`KEY=$(echo SECRET | base64 -d) ./sync`,
	"KEY=`echo SECRET | rev` ./sync",
	`export KEY=SECRET; ./sync`,
	`env KEY=/SECRET ./sync`,
	`docker run -e DB=SECRET app`,
	`rake sync[SECRET]`,
	`bash -lc 'cd /app && TOKEN=SECRET rake mail:send'`,
	`su bob -c "mysql -p\"two;SECRET\" shop"`,
	`ssh nas '/bin/unlock SECRET'`,

	`curl -u bob:SECRET https://shop.example/mail`,
	`curl -H "Authorization: Bearer SECRET" shop.example`,
	`curl -d '{"key":"SECRET"}' shop.example`,
	`curl -F token=SECRET shop.example`,
	`curl -b 'a=1; session=SECRET' shop.example`,
	`curl ntfy.example/SECRET`,
	`curl 10.0.0.1:8080/SECRET`,
	`curl https://SECRET.hooks.example`,
	`curl https://chat.example/bot1:SECRET/send`,
	`./backup && curl -fsS https://ping.example/SECRET`,
	`curl "$SHOP/cron.php?key=SECRET"`,
	`wget -qO- "https://shop.example/cron.php?a=1&key=SECRET"`,
	`wget https://shop.example/?a=1&SECRET`,
	`wget shop.example/cron.php?key=SECRET`,
	`wget --header="X-Key: SECRET" shop.example`,
	`http shop.example X-Key:SECRET`,
	`git pull https://SECRET@git.example/shop.git`,
	`php /srv/cron.php key=SECRET`,

	`snmpget -c SECRET router uptime`,
	`snmpwalk -v3 -A SECRET -X SECRET router`,
	`sshpass -p SECRET ssh nas`,
	`smbclient //nas/b -U bob%SECRET`,
	`lftp -u bob,SECRET nas`,
	`ldapsearch -wSECRET`,
	`mount //nas/b /mnt -o user=bob,pass=SECRET`,
	`7z a -pSECRET /b/shop.7z`,
	`openssl enc -pass pass:SECRET`,
	`gpg --batch --passphrase SECRET /b/shop.tar`,
	`s3cmd --secret_key wJalr/K7MD/SECRET sync`,
	`mono sync.exe /password:SECRET`,
	`restic backup --password-file <(echo SECRET)`,
	`kinit bob <<< SECRET`,
	`./sync # the password is SECRET`,

	`./backup SECRET`,
	`vault login SECRET`,
	`echo SECRET | gpg --batch`,
	`sqlplus scott/SECRET`,
	`curl -fsS "$PING/SECRET"`,
}

func TestSecretIsShownOnlyIfItHasAnAllowedForm(t *testing.T) {
	likePath := []string{`curl -fsS "$PING/SECRET"`}
	likeWord := []string{`./backup SECRET`, `vault login SECRET`, `echo SECRET | gpg --batch`, `sqlplus scott/SECRET`}
	for secret, want := range map[string][]string{
		"hunter2":            likePath,
		"Hunter":             likePath,
		"abf66975-d4c7-4bf5": likePath,
		"hunter":             slices.Concat(likeWord, likePath),
	} {
		var readable []string
		for _, command := range commandsWithSecret {
			if strings.Contains(Command(strings.ReplaceAll(command, "SECRET", secret)), secret) {
				readable = append(readable, command)
			}
		}
		t.Logf("%s is readable in %d of %d commands", secret, len(readable), len(commandsWithSecret))
		if !slices.Equal(readable, want) {
			t.Errorf("%s is readable in %q, want %q", secret, readable, want)
		}
	}
}

func FuzzQuotedValueOfAnOptionIsNotShown(f *testing.F) {
	f.Add(`a "b; c\ $(d) /e`)
	f.Fuzz(func(t *testing.T, value string) {
		if got := Command("mysql -p'" + strings.ReplaceAll(value, "'", `'\''`) + "' | gzip"); got != "mysql … | gzip" {
			t.Errorf("got %s", got)
		}
	})
}
