package crontab

import (
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// dailyJobs returns a crontab with a job for each part of commands between " | ".
func dailyJobs(commands string) []byte {
	return []byte("@daily " + strings.ReplaceAll(commands, " | ", "\n@daily "))
}

// usersOf returns the users of the jobs, or "refused" if the error names the flag that decides.
func usersOf(opts Options, path, commands string) string {
	tab := Parse(opts, File{Path: path, Data: dailyJobs(commands)})[0]
	err := join(tab.Errors)
	switch {
	case err != nil && strings.Contains(err.Error(), "--system or --system=false"):
		return "refused"
	case err != nil:
		return err.Error()
	}

	var users []string
	for _, e := range tab.Entries {
		users = append(users, e.User)
	}
	return strings.TrimSpace(strings.Join(users, " "))
}

func TestUserColumnIsFoundByTextAndPath(t *testing.T) {
	for _, c := range []struct{ commands, inACopy, atSystemPath string }{
		{"root cd /srv && ./clean", "root", "root"},
		{"www-data php artisan schedule:run", "www-data", "www-data"},
		{"postgres psql -c vacuum", "postgres", "postgres"},
		{"shop cd /srv && ./clean", "shop", "shop"},
		{"shop [ -x /srv/a ] && /srv/a", "shop", "shop"},
		{"shop sweep | root ./a | node /srv/a.js | git gc | Debian-exim /srv/b", "shop root node git Debian-exim", "shop root node git Debian-exim"},

		{"shop /srv/sweep", "", "shop"},
		{"shop python3.12 -m sweep | alice sweep", "", "shop alice"},
		{"backup /usr/local/bin/dump", "", "backup"},
		{"shop shop --sweep", "", "shop"},
		{"deploy sweep", "", "deploy"},
		{"deploy /srv/sweep", "refused", "deploy"},
		{"mysql /usr/local/bin/dump", "refused", "mysql"},
		{"node npm run sweep", "refused", "node"},
		{"root ./a | ./b", "refused", "refused"},
		{"root ./a | php /srv/b", "refused", "refused"},

		{"bundle exec rake sweep", "", ""},
		{"php8.3 /srv/artisan run", "", ""},
		{"node /srv/app.js", "", ""},
		{"mysql shop < sweep.sql", "", ""},
		{"shop sweep | shop exec report | shop test", "", ""},
		{"shop --config /etc/shop", "", ""},
		{"shop >/dev/null", "", ""},
		{"shop https://example.com/", "", ""},
		{"sweep.sh /srv", "", ""},
		{"time cd /srv && ./a", "", ""},
		{"daemon --name a ./a", "", ""},
		{"deploy /srv/site | ./report", "", ""},
	} {
		for path, want := range map[string]string{"": c.inACopy, "/srv/shop": c.inACopy, "/etc/crontab": c.atSystemPath, "/etc/cron.d/shop": c.atSystemPath} {
			if got := usersOf(Options{}, path, c.commands); got != want {
				t.Errorf("%q at %q: users %q, want %q", c.commands, path, got, want)
			}
		}
	}
}

func TestSystemOverridesTextAndPath(t *testing.T) {
	for _, c := range []struct {
		system         bool
		commands, want string
	}{
		{false, "root ./a | deploy ./b", ""},
		{true, "php ./a | shop sweep", "php shop"},
		{true, "root", `line 1: command: it is missing; write it after the user "root"`},
		{true, "KEY=s3cret ./a", "line 1: user: a name such as www-data is required"},
	} {
		if got := usersOf(Options{System: &c.system}, "/etc/crontab", c.commands); !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q with System %v: %q, want %q", c.commands, c.system, got, c.want)
		}
	}
}

func TestIDsOfASystemCrontab(t *testing.T) {
	parse := func(system bool) []Entry {
		tab, err := parseFile(dailyJobs("root cd /srv && ./clean | nobody cd /srv && ./clean | shop /srv/sweep &"), Options{System: &system})
		suite.Must(t, err)
		return tab.Entries
	}

	entries := parse(true)
	if e := entries[0]; e.ID != "clean-d7fd9dd9" || e.Command != "cd /srv && ./clean" || e.ID == entries[1].ID {
		t.Errorf("the entries are %+v", entries)
	}
	if got, want := entries[2].ID, parse(false)[2].ID; got != want {
		t.Errorf("a line that can be read in two ways has the ids %s and %s", got, want)
	}
}
