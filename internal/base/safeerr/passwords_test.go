package safeerr

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestHidePasswords(t *testing.T) {
	for text, want := range map[string]string{
		"cannot reach postgres://app:s3cret@db/shop: refused":  "cannot reach postgres://app:xxxxx@db/shop: refused",
		"redis://:a@b:c@cache and amqp://u:p@mq":               "redis://:xxxxx@cache and amqp://u:xxxxx@mq",
		`amqp://u:SE/C1@mq/ "postgres:\/\/app:s3cret@db\/app"`: `amqp://u:xxxxx@mq/ "postgres:\/\/app:xxxxx@db\/app"`,
		`Get "https://api/?password=s3cret&page=2": EOF`:       `Get "https://api/?password=xxxxx&page=2": EOF`,
		"+ PGPASSWORD='two words' pg_dump --password=s3cret":   "+ PGPASSWORD=xxxxx pg_dump --password=xxxxx",

		`unknown command "host=db password=hunter2" for status`:     `unknown command "host=db password=xxxxx" for status`,
		`user=a password = 'it\'s two' sslpassword=a&b\ c dbname=x`: `user=a password = xxxxx sslpassword=xxxxx dbname=x`,
		`redis://db?sentinel_password=a"b'c&db=1`:                   `redis://db?sentinel_password=xxxxx&db=1`,
		"cannot open app:hunter2@tcp(db)/x":                         "cannot open app:xxxxx@tcp(db)/x",
		"DSN=app:a:b@c/d@unix(/run/db.sock)/x?tls=true":             "DSN=app:xxxxx@unix(/run/db.sock)/x?tls=true",
		"app:s3cret@/x app:s3cret@tcp/x app:s3cret@(db:3306)/x":     "app:xxxxx@/x app:xxxxx@tcp/x app:xxxxx@(db:3306)/x",
		"postgres://me@srv:s3cret@db/x":                             "postgres://me@srv:xxxxx@db/x",
		"open :/s3cret@tcp(db)/x":                                   "open :xxxxx@tcp(db)/x",
		"address password='two s3cret":                              "address password=xxxxx",
		"mysql://app:s3cret@tcp(db)/x":                              "mysql://app:xxxxx@tcp(db)/x",
		"nats://t0ken@mq and TLS://app:s3cret@mq":                   "nats://xxxxx@mq and TLS://app:xxxxx@mq",

		"mysql://app@tcp(db)/x?password-file=/run/pw":                  "",
		"mysql://USER:PASSWORD@HOST/DB or USER:PASSWORD@tcp(HOST)/DB":  "",
		"password = NULL violates a constraint; db_password= is empty": "",
		`{"url":"http://api:8080","user":"bob@example.com"}`:           "",
		"src/a.ts:3:import'@/lib' and backup:/srv/@/data":              "",
		"postgres://app@db:5432/x":                                     "",
		"nginx:1.27@sha256:4f1c":                                       "",
		"http://db:5432/mail/to@example.com":                           "",
		"http://db:80 failed; ask ops@example.com":                     "",
		"password authentication failed":                               "",
	} {
		if got, want := HidePasswords(text), cmp.Or(want, text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPasswordWithSpacesIsHiddenIfItsURLIsKnown(t *testing.T) {
	for _, url := range []string{
		`app:two "s3cret words@tcp(db)/x`,
		"redis://db?password=two s3cret&db=1",
		"postgres://app:a@b/ s3cret@db/x",
		"password = 'two s3cret' host=db",
	} {
		text := fmt.Sprintf("%s or %[1]q", url)
		if got := HidePasswords(text, "other", url); strings.Contains(got, "s3cret") || !strings.Contains(got, "db") {
			t.Errorf("got %s", got)
		}
	}
}

func TestErrorWithoutPasswordsStillMatches(t *testing.T) {
	if err := WithoutPasswords(io.EOF); err != io.EOF {
		t.Errorf("an error without a password has become %#v", err)
	}
	err := WithoutPasswords(fmt.Errorf("dial redis://:s3cret@db: %w", io.EOF))
	if err.Error() != "dial redis://:xxxxx@db: EOF" || !errors.Is(err, io.EOF) {
		t.Errorf("got %#v", err)
	}
}

func TestColoursDoNotRevealAPassword(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[36mpassword\x1b[0m=s3cret":                    "password=xxxxx",
		"\x1b[38:5:1mpassword\x1b(B\x1b[m=s3cret":           "password=xxxxx",
		"\x1b[1mpassword\x1b[m\x0f=\x1b[2m'a s3cret'":       "password=xxxxx",
		"\x1b[4mnats://s3cret@mq\x1b[0m":                    "nats://xxxxx@mq",
		"redis:\x1b[01;31m\x1b[K//\x1b[m\x1b[K:s3cret@db/0": "redis://:xxxxx@db/0",
		"\x1b[31mwrong password\x1b[0m":                     "\x1b[31mwrong password\x1b[0m",
	} {
		if got := HidePasswords(text); got != want {
			t.Errorf("HidePasswords(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestStoredTextHasNoPasswordOrQuery(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"--12:00:00--  http://a:s3cret@shop/cron?a=1&key=s3cret\nfailed", "--12:00:00--  http://a:xxxxx@shop/cron?xxxxx\nfailed"},
		{"https://shop?s3cret: 404", "https://shop?xxxxx: 404"},
		{"Saving to: ‘cron.php?key=s3cret’", "Saving to: ‘cron.php?xxxxx’"},
		{`Get "http://shop/?q=\"a b\" s3cret": EOF`, `Get "http://shop/?xxxxx": EOF`},
		{"with url: /api?key=s3cret (Caused by", "with url: /api?xxxxx (Caused by"},
		{"file_get_contents(http://shop/?k[]=s3cret): failed", "file_get_contents(http://shop/?xxxxx): failed"},
		{`{"url":"http:\/\/shop\/?k=s3cret","status":500}`, `{"url":"http:\/\/shop\/?xxxxx","status":500}`},
		{"cron?\x1b[1mkey\x1b[0m=s3cret", "cron?xxxxx"},
		{"0101&X-Signature=s3cret", "0101&xxxxx"},
		{"postgres://app:s3?cret@db/shop", "postgres://app:xxxxx@db/shop"},
		{text: "Is it running on /run/db.sock? (or /tmp?) WHERE a=? AND b=?"},
		{text: "add ?ttl=5s to http://shop/a"},
	} {
		want := cmp.Or(c.want, c.text)
		if got := ForStorage(c.text); got != want || ForStorage(got) != want {
			t.Errorf("got %q and then %q, want %q", got, ForStorage(got), want)
		}
	}
}
