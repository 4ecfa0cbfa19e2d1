package safeerr

import (
	"strings"
	"testing"
)

func TestNameDecidesWhetherAValueIsHidden(t *testing.T) {
	const (
		secret = "API_TOKEN PGPASSWORD MYSQL_PWD AWS_SECRET_ACCESS_KEY SECRET_KEY_BASE DB_PASS DB_PASSWORD_PROD API_KEY2 SSHPASS " +
			"BORG_PASSPHRASE SLACK_WEBHOOK_URL REDISCLI_AUTH npm_token GITHUB_PAT DBPASS SENTRY_DSN"
		public = "PWD OLDPWD HOME PATH HIGHLANDER_TOKEN PASSWORD_FILE SECRET_NAME TOKEN_URL AWS_ACCESS_KEY_ID SORT_KEY KEYBOARD " +
			"MONKEY BYPASS TOKENIZERS_PARALLELISM SSH_AUTH_SOCK ROUTING_KEY TOKEN_EXPIRY"
	)
	for names, want := range map[string]string{secret: "+ use xxxxx\n", public: "+ use hunter2\n"} {
		for name := range strings.FieldsSeq(names) {
			if got := HideVariables("+ use hunter2\n", []string{name + "=hunter2"}, nil); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func TestOrdinaryValueOfASecretNameStays(t *testing.T) {
	for _, value := range []string{"", "1", "true", "Disabled", "postgres", "/run/secrets/db", "/etc/SSL/app.crt", "~/.ssh/id_rsa", "certs/tls.key", "exports/2027/daily.csv", `''""''`} {
		output := "cannot use " + value + "\r\nKEY=" + value
		if got := HideVariables(output, []string{"TLS_KEY=" + value}, nil); got != output {
			t.Errorf("got %q, want %q", got, output)
		}
	}
}

func TestSecretIsHiddenInEachForm(t *testing.T) {
	const (
		quoted = `TOKEN=it's "a$b\c"!`
		long   = "TOKEN=0123456789abcdefghij"
		pem    = "KEY=-----BEGIN KEY-----\nMIIEvQIBADAN\n  Bgkqhki9w0BA\n-----END KEY-----\n"
	)
	for _, test := range []struct{ name, variable, output, want string }{
		{"dash", quoted, `+ curl it's "a$b\c"! -s`, `+ curl xxxxx -s`},
		{"bash", quoted, `+ curl 'it'\''s "a$b\c"!' -s`, `+ curl 'xxxxx' -s`},
		{"BusyBox", quoted, `+ curl 'it'"'"'s "a$b\c"!' -s`, `+ curl 'xxxxx' -s`},
		{"declare", quoted, `declare -x A="it's \"a\$b\\c\"!"`, `declare -x A="xxxxx"`},
		{"bash in the C locale", "TOKEN=grüße1", `+ login $'gr\303\274\303\237e1'`, `+ login $'xxxxx'`},
		{"colours", long, "0123\x1b[31m4567\x1b[m89abcdefghij!", "xxxxx!"},
		{"base64 with a slash", "KEY=/k7MDENG/bPxRfiCY", "+ s3 /k7MDENG/bPxRfiCY", "+ s3 xxxxx"},
		{"twice", long, "a 0123456789abcdefghij b 0123456789abcdefghij", "a xxxxx b xxxxx"},
		{"its beginning is cut off", long, "[…]\n89abcdefghij -s\n", "[…]\nxxxxx -s\n"},
		{"its end is not written yet", long, "+ curl 0123456789a", "+ curl xxxxx"},
		{"some of its lines", pem, "[…]\r\n  Bgkqhki9w0BA\r\n-----END KEY-----'\r\nfailed", "[…]\r\n  xxxxx\r\nxxxxx'\r\nfailed"},
		{"password of a URL", "DATABASE_URL=postgres://app:p%40ss-word@db/shop", "+ login app p%40ss-word p@ss-word db", "+ login app xxxxx xxxxx db"},
		{"password of a connection string", "DSN=host=db password='two words'", "+ login two words", "+ login xxxxx"},
		{"sourced file", "", "+ . ./.env\n++ API_TOKEN='two words'\n+ curl 'two words'", "+ . ./.env\n++ API_TOKEN='xxxxx'\n+ curl 'xxxxx'"},
		{"lower case in a trace", "", "+ api_token=hunter2\nkey=orders hunter2", "+ api_token=xxxxx\nkey=orders xxxxx"},
		{"only the host of a webhook", "WEBHOOK=https://hooks.example/T/abc", "EOF from https://hooks.example\n", "EOF from https://hooks.example\n"},
		{"assignment in a secret", "TOKEN=a,KEY=0123456,b", "+ curl a,KEY=0123456,b", "+ curl xxxxx"},
	} {
		if got := HideVariables(test.output, []string{test.variable}, nil); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestVariableThatTheCommandAssignsIsHidden(t *testing.T) {
	for _, args := range [][]string{{"env", "API_TOKEN=hunter2", "job"}, {"sh", "-c", `export API_TOKEN="hunter2"; job`}} {
		if got := HideVariables("bad token hunter2", nil, args); got != "bad token xxxxx" {
			t.Errorf("%q: got %q", args, got)
		}
	}
}
