package safeerr

import (
	"cmp"
	"testing"
)

func TestHidePasswords(t *testing.T) {
	for text, want := range map[string]string{
		"cannot reach postgres://app:s3cret@db/shop: refused":  "cannot reach postgres://app:xxxxx@db/shop: refused",
		"redis://:a@b:c@cache and amqp://u:p@mq":               "redis://:xxxxx@cache and amqp://u:xxxxx@mq",
		`amqp://u:SE/C1@mq/ "postgres:\/\/app:s3cret@db\/app"`: `amqp://u:xxxxx@mq/ "postgres:\/\/app:xxxxx@db\/app"`,
		`Get "https://api/?password=s3cret&page=2": EOF`:       `Get "https://api/?password=xxxxx&page=2": EOF`,
		"+ PGPASSWORD='two words' pg_dump --password=s3cret":   "+ PGPASSWORD=xxxxx pg_dump --password=xxxxx",

		"http://db:5432/mail/to@example.com":       "",
		"http://db:80 failed; ask ops@example.com": "",
		"password authentication failed":           "",
	} {
		if got, want := HidePasswords(text), cmp.Or(want, text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
