package clusterurl_test

import (
	"strings"
	"testing"

	"highlander/internal/connect/clusterurl"
)

func TestClean(t *testing.T) {
	const clean = "redis://:Pw@Host/0?prefix=Jobs"
	for _, raw := range []string{
		clean, `"` + clean + `"`, "'" + clean + "'", "“" + clean + "”", `'"` + clean + `"'`, `" ` + clean + ` "` + "\r\n",
		"\ufeff" + clean + "\n", "\t" + clean + "\u00a0", clean + "\u200b", "REDIS" + clean[5:], "Redis" + clean[5:],
	} {
		if got, err := clusterurl.Clean(raw); got != clean || err != nil {
			t.Errorf("Clean(%q) = %q, %v", raw, got, err)
		}
	}
	for raw, want := range map[string]string{
		"host=DB password='a b'":                 "host=DB password='a b'",
		"App:A://b@tcp(db)/app":                  "App:A://b@tcp(db)/app",
		"ETCD://HTTPS://A, HTTPS://B?name=,X://": "etcd://https://A, https://B?name=,X://",
		`"redis://a" # production`:               "the URL begins with a quote, but does not end with one",
		`"`:                                      "the URL begins with a quote, but does not end with one",
		strings.Repeat("a", clusterurl.MaxLen+1): "the URL has 65537 bytes; at most 65536 are allowed",
	} {
		got, err := clusterurl.Clean(raw)
		if err != nil {
			got, _, _ = strings.Cut(err.Error(), "; is it")
		}
		if got != want {
			t.Errorf("Clean(%.50q) = %q, want %q", raw, got, want)
		}
	}
}

// parseSelector reads a URL as the packages of the servers do, and returns its path and prefix.
func parseSelector(raw string) (string, error) {
	var prefix, other string
	raw, err := clusterurl.JoinList(raw)
	if err != nil {
		return "", err
	}
	u, _, err := clusterurl.ParseHosts("x://USER@HOST/PATH", raw, "1",
		clusterurl.Selector("prefix", &prefix), clusterurl.String("name", &other), clusterurl.String("password", &other))
	if err != nil {
		return "", err
	}
	return u.Path + prefix, nil
}

// slips maps what follows "x://" to the cause in its error.
var slips = map[string]string{
	"a?prefix=jobs?ttl=62s":         `parameter "prefix": ttl= has become part of it`,
	"a?prefix=jobs?password=secret": "password= has become part of it",
	"a?prefix=jobs;ttl=62s":         "ttl= has become part of it",
	"a?prefix=jobs,ttl=62s":         "ttl= has become part of it",
	"a?prefix=jobs ttl=62s":         "ttl= has become part of it",
	"a?prefix=jobs/ttl=62s":         "ttl= has become part of it",
	"a?prefix=jobsttl=62s":          "ttl= has become part of it",
	"a?prefix=jobs%26name=n":        "name= has become part of it",
	`a?prefix=jobs\u0026name=n`:     "name= has become part of it",
	"a?prefix=prefix=jobs":          "prefix= has become part of it",
	"a?name=n?prefix=jobs":          `parameter "name": prefix= has become part of it`,
	"a?password=secret?prefix=jobs": `parameter "password": prefix= has become part of it`,
	"a?prefix=jobs&amp;name=n":      `"&amp;"`,
	"a??prefix=jobs":                "'?' twice",
	"a/jobs&password=secret":        `path "/jobs&password=...": password= has become part of it`,
	"a/jobs;ttl=62s":                "ttl= has become part of it",
	"a/prefix=jobs":                 "prefix= has become part of it",
	"a&prefix=jobs":                 `host "a&prefix=...": prefix= has become part of it`,
	"a,pwd=secret":                  `host "pwd=...": '=' is not allowed`,
	"a?prefix=jobs?":                "stray '?'",
	"a?prefix=jobs,":                "ends with ','",
	`a/jobs\?name=n`:                "backslash",
	"a?prefix=$APP":                 `prefix "$APP": it has a variable that was not expanded`,
	"a?prefix=jobs-$env":            "variable",
	"a?prefix=jobs${ENV}":           "variable",
	"a?prefix=$(APP)":               "variable",
	"a?prefix={{.Release.Name}}":    "variable",
	"a/<no value>":                  "variable",
	"a/apps/$APP":                   "variable",
	"${HOST}:1":                     "variable",
	"a?prefix=":                     `"prefix" has no value`,
	"a?db=":                         `"db" has no value`,
	"a?prefix=jobs &name=n":         "begins or ends with white space",
	"a?prefix=+jobs":                "begins or ends with white space",
	"a?prefix=jobs%0A":              "begins or ends with white space",
	"a/jobs ?name=n":                "begins or ends with white space",
	"a/ jobs":                       "begins or ends with white space",
	"a?prefix=jo\u200bbs":           "invisible",
	"a?prefix=jobs\u00a0&name=n":    "invisible",
	`a?prefix="jobs"`:               "it has a quote",
	"a/'jobs'":                      "it has a quote",
	`a/jobs"`:                       "it has a quote",
	"a/jobs --id mailer":            "a flag or a comment",
	"me:secret?name=b@a":            "'@' is not allowed after the host",
}

func TestSlipsAreRefused(t *testing.T) {
	for rest, want := range slips {
		_, err := parseSelector("x://" + rest)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", rest, err, want)
		}
	}
}

func TestUnusualNamesAreKept(t *testing.T) {
	for rest, want := range map[string]string{
		"a?prefix={jobs}:locks:":                "{jobs}:locks:",
		"a?prefix=app$jobs":                     "app$jobs",
		"a?prefix=env=prod":                     "env=prod",
		"a?prefix=my+jobs":                      "my jobs",
		"a?prefix=bob's_büro":                   "bob's_büro",
		"a?prefix=%24APP%3Fttl%3D1%22":          `$APP?ttl=1"`,
		"a/cluster-name=eu/a+b/":                "/cluster-name=eu/a+b/",
		"a/%24APP":                              "/$APP",
		`me:$PA"S&S=@a?password=$A?b=c&name=$N`: "",
	} {
		if got, err := parseSelector("x://" + strings.ReplaceAll(rest, `"`, "'")); got != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", rest, got, err, want)
		}
	}
}

// Quotes and white space around a URL change nothing, and no error shows its password.
func FuzzURL(f *testing.F) {
	for rest := range slips {
		f.Add(rest)
	}
	f.Add("a:1, b,x://[::1]:2/path?prefix=p&name=n")
	f.Fuzz(func(t *testing.T, rest string) {
		const password = "kq7Zw9vX"
		if len(rest) > clusterurl.MaxLen/2 || strings.Contains(rest, password) {
			t.Skip()
		}
		raw := "x://me:" + password + "@" + rest
		name, err := parseSelector(raw)
		if err != nil && strings.Contains(err.Error(), password) {
			t.Errorf("the error shows the password: %v", err)
		}
		if quoted, quotedErr := parseSelector(` "X` + raw[1:] + "\"\r\n"); quoted != name || (quotedErr == nil) != (err == nil) {
			t.Errorf("%q, %v; in quotes %q, %v", name, err, quoted, quotedErr)
		}
		if clean, err := clusterurl.Clean(rest); err == nil {
			if again, err := clusterurl.Clean(clean); again != clean || err != nil {
				t.Errorf("%q is cleaned again to %q, %v", clean, again, err)
			}
		}
	})
}
