//go:build unix

package cronhost

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"highlander/internal/test/suite"
)

var must = suite.Must

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o755))
}

// zoneFile returns a file in the format of RFC 8536 for a zone with a constant offset.
func zoneFile(hours uint32) string {
	counts := append(make([]byte, 16), 0, 0, 0, 1, 0, 0, 0, 4) // one type, four bytes of names
	data := binary.BigEndian.AppendUint32(slices.Concat([]byte("TZif"), make([]byte, 16), counts), hours*3600)
	return string(data) + "\x00\x00XYZ\x00"
}

func TestSystemZoneHasItsRealName(t *testing.T) {
	for _, c := range []struct {
		link, timezone string
		hours          uint32
		want           string
	}{
		{link: "zoneinfo/Asia/Tokyo", timezone: "Asia/Seoul", hours: 9, want: "Asia/Tokyo"},
		{timezone: "Asia/Tokyo\n", hours: 9, want: "Asia/Tokyo"},
		{link: "zoneinfo/Etc/UTC", want: "UTC"},
		{link: "zoneinfo/Etc/UTC", timezone: "Europe/Berlin", hours: 9, want: "Local"},
	} {
		etc := t.TempDir()
		writeFile(t, filepath.Join(etc, "timezone"), c.timezone)
		if c.link != "" {
			must(t, os.MkdirAll(filepath.Join(etc, filepath.Dir(c.link)), 0o755))
			must(t, os.Symlink(c.link, filepath.Join(etc, "localtime")))
		}
		writeFile(t, filepath.Join(etc, "localtime"), zoneFile(c.hours))

		if zone, err := systemZone(etc); err != nil || zone.String() != c.want || isUTC(zone) != (c.hours == 0) {
			t.Errorf("%+v: zone %v, error %v", c, zone, err)
		}
	}
	if zone, err := systemZone(t.TempDir()); err != nil || !isUTC(zone) {
		t.Errorf("without files: zone %v, error %v", zone, err)
	}
}

func TestZoneOfTZ(t *testing.T) {
	file := filepath.Join(t.TempDir(), "zoneinfo/Asia/Tokyo")
	writeFile(t, file, zoneFile(9))
	for tz, want := range map[string]string{
		"":               "UTC true",
		"UTC0":           "UTC true",
		"Etc/UTC":        "Etc/UTC true",
		":Europe/London": "Europe/London false",
		":" + file:       "Asia/Tokyo false",
		"CET-1CEST":      `TZ is "CET-1CEST", and not a name such as Europe/Berlin`,
		"/dev/zero":      "/dev/zero is not a zone file",
	} {
		t.Setenv("TZ", tz)
		zone, err := HostZone()
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(zone, " ", isUTC(zone))
		}
		if got != want {
			t.Errorf("TZ=%s: %s, want %s", tz, got, want)
		}
	}
}

func TestScheduleNeedsAZoneOnlyIfItsTicksWouldDiffer(t *testing.T) {
	for _, c := range []struct {
		tz, schedule string
		refused      bool
	}{
		{"Asia/Tokyo", "0 7 * * *", true},
		{"Asia/Tokyo", "*/5 * * * 1-5", true},
		{"Asia/Tokyo", "* 0-22 * * *", true},
		{"Asia/Tokyo", "* * 2-31 * *", true},
		{"Asia/Tokyo", "0 */3 * * *", false},
		{"Asia/Tokyo", "@reboot", false},
		{"Asia/Kolkata", "@hourly", true},
		{"Asia/Kolkata", "*/5 * * * *", false},
		{"Asia/Kolkata", "@every 24h", false},
		{"Europe/Berlin", "17 * * * *", false},
		{"Europe/Berlin", "5 0-23 * * *", false},
		{"America/New_York", "5 0-23 * * *", false},
		{"Europe/Berlin", "0 */2 * * *", true}, // only in winter
		{"Europe/London", "0 7 * * *", true},   // only in summer
		{"Africa/Abidjan", "0 7 * * *", false},
		{"CET-1CEST", "@hourly", true},
		{"CET-1CEST", "*/5 * * * *", false},
	} {
		t.Setenv("TZ", c.tz)
		var job Job
		job.Schedule = c.schedule
		synctest.Test(t, func(t *testing.T) {
			for range 12 { // the verdict must not depend on the clock
				if err := CheckZone(job); (err != nil) != c.refused {
					t.Errorf("%s in %s at %v: error %v", c.schedule, c.tz, time.Now(), err)
				}
				time.Sleep(2*time.Hour + 7*time.Minute)
			}
		})
	}
}

func TestUserOfANameService(t *testing.T) {
	bin := t.TempDir()
	writeFile(t, filepath.Join(bin, "getent"), "#!/bin/sh\necho 'ldap-user:*:7001:7002:A user:/home/l:/bin/sh'\n")
	writeFile(t, filepath.Join(bin, "id"), "#!/bin/sh\necho 7002 7003\n")
	t.Setenv("PATH", bin)

	if user, err := lookupUser("ldap-user"); err != nil || fmt.Sprint(user) != "{7001 7002 [7002 7003] /home/l}" {
		t.Errorf("user %v, error %v", user, err)
	}
	if _, err := lookupUser("7001"); !errors.Is(err, errUnknownUser) {
		t.Errorf("a number gives the error %v", err)
	}
	if user, err := lookupUser("root"); err != nil || user.UID != 0 || !slices.Contains(user.Groups, user.GID) {
		t.Errorf("root is %v, error %v", user, err)
	}
}

func TestMissingProgram(t *testing.T) {
	bin := t.TempDir()
	writeFile(t, filepath.Join(bin, "php"), "")
	for command, want := range map[string]bool{
		"bundle exec rake":               true,
		"cd /srv && ENV=live bundle run": true,
		bin + "/bundle>log":              true,
		"php a | bundle":                 true,
		"php a || bundle":                false,
		"php artisan":                    false,
		bin + "/php":                     false,
		"cd /srv && ./report":            false,
		"cd $(dirname x) && php":         false,
		"PATH=/opt/bin bundle exec":      false,
		`A="x y" php`:                    false,
		". /etc/profile; bundle exec":    false,
		"test -x a && bundle":            false,
		"$HOME/report":                   false,
		"/srv/*/report":                  false,
		"export PATH=/opt; bundle":       false,
		"[ -x a ] && bundle":             false,
		"bundle 'unclosed":               false,
		"2>&1 php":                       false,
	} {
		if program := MissingProgram(command, bin, false); (program != "") != want {
			t.Errorf("%q: the missing program is %q", command, program)
		}
	}
}

func TestCommandIsToldFromAnArgument(t *testing.T) {
	for line, want := range map[string]bool{
		"borg borgmatic": true, "restic find /tmp -delete": true, "restic flock /run/a backup": true, "node /srv/a.sh": true,
		"restic prune": false, "restic backup /srv": false, "node node_modules/.bin/knex": false, "node /bin/sh": false,
	} {
		if got := isFollowedByCommand(strings.Fields(line)); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
}
