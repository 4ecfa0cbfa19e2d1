package cronhost

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"highlander/cron"
	"highlander/internal/connect/smallfile"
)

// CheckZone refuses jobs without a zone if cron would run any of them at other times on this host. To follow
// the host instead would shift the jobs whenever they move to a host in another zone.
func CheckZone(jobs ...Job) error {
	zone, err := HostZone()
	if err != nil {
		zone = time.FixedZone("", 45*60) // only a schedule that is the same in all zones is the same in this one
	}
	if isUTC(zone) {
		return nil
	}

	i := slices.IndexFunc(jobs, func(job Job) bool { return !job.ZoneGiven && differsFromUTC(job.Schedule, zone) })
	if i < 0 {
		return nil
	}
	subject := fmt.Sprintf("the schedule %.60q", jobs[i].Schedule)
	if source := jobs[i].Source; source.Line > 0 {
		subject += " in " + source.Place()
	}
	if err != nil {
		return fmt.Errorf("%s needs a time zone, and this host's is unknown (%w); give --zone UTC, or another zone", subject, err)
	}
	return fmt.Errorf("%s needs a time zone, as this host is not in UTC; give --zone %s to run it as cron does here, or --zone UTC", subject, zone)
}

// sampleYear begins the year in which zones are compared. It is fixed, so that a verdict does not depend on the clock.
var sampleYear = time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC)

// differsFromUTC reports whether a valid schedule has other ticks in zone than in UTC. It compares the next ticks
// at times that cover a year, with every weekday, hour and minute. It ignores the hours around a change of the
// clocks, in which "5 0-23 * * *" differs only because cron does not repeat it.
func differsFromUTC(schedule string, zone *time.Location) bool {
	inUTC, _ := cron.Parse(schedule, time.UTC)
	inZone, _ := cron.Parse(schedule, zone)
	const step, margin = 25*time.Hour + time.Minute, 3 * time.Hour
	for i, t := 0, sampleYear; i < 366; i, t = i+1, t.Add(step) {
		isNearChange := offsetAt(t.Add(-margin), zone) != offsetAt(t.Add(margin), zone)
		if !isNearChange && !inUTC.Next(t).Equal(inZone.Next(t)) {
			return true
		}
	}
	return false
}

// HostZone returns the time zone that TZ or /etc/localtime sets. Unlike [time.Local], it has its IANA
// name if that can be found, and a setting that cannot be read is an error instead of UTC.
func HostZone() (*time.Location, error) {
	tz, isSet := os.LookupEnv("TZ")
	if !isSet {
		return systemZone("/etc")
	}

	tz = strings.TrimPrefix(tz, ":")
	switch {
	case slices.Contains([]string{"", "UTC0", "GMT0", "UTC+0", "UTC-0"}, tz):
		return time.UTC, nil
	case filepath.IsAbs(tz):
		return readZone(tz, "")
	}
	zone, err := time.LoadLocation(tz)
	if err != nil {
		return nil, fmt.Errorf("TZ is %.60q, and not a name such as Europe/Berlin", tz)
	}
	return zone, nil
}

// systemZone returns the zone that the files in the directory etc set.
func systemZone(etc string) (*time.Location, error) {
	name, _ := os.ReadFile(filepath.Join(etc, "timezone")) // only Debian has it
	zone, err := readZone(filepath.Join(etc, "localtime"), strings.TrimSpace(string(name)))
	if errors.Is(err, fs.ErrNotExist) {
		return time.UTC, nil
	}
	return zone, err
}

// readZone reads a zone file. Its name is that of the file that it links to, or else hint, or else
// "Local". A name must fit the content, as containers mount the host's file over their own.
func readZone(path, hint string) (*time.Location, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a zone file", path))
	}
	data, err := smallfile.ReadRaw(path, maxSize)
	if err != nil {
		return nil, err
	}
	zone, err := time.LoadLocationFromTZData("Local", data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if isUTC(zone) {
		return time.UTC, nil
	}

	link, _ := os.Readlink(path)
	target, _ := filepath.EvalSymlinks(path)
	for _, name := range []string{nameInPath(link), nameInPath(target), hint} {
		if named, err := time.LoadLocation(name); err == nil && !strings.HasSuffix(name, "UTC") && haveSameOffsets(named, zone) {
			return named, nil
		}
	}
	return zone, nil
}

func nameInPath(path string) string {
	_, name, _ := strings.Cut(path, "zoneinfo/")
	return strings.TrimPrefix(name, "posix/")
}

// isUTC reports whether the clocks of a zone show UTC throughout the year.
func isUTC(zone *time.Location) bool { return haveSameOffsets(zone, time.UTC) }

func haveSameOffsets(a, b *time.Location) bool {
	for day := range 366 {
		if t := sampleYear.AddDate(0, 0, day); offsetAt(t, a) != offsetAt(t, b) {
			return false
		}
	}
	return true
}

func offsetAt(t time.Time, zone *time.Location) int {
	_, offset := t.In(zone).Zone()
	return offset
}
