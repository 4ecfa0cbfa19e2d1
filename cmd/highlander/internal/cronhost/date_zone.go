package cronhost

import (
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// FindDateZone returns the zone in which "date" prints the time for the job's command. That is the zone of
// the command's TZ, or else of the host, whatever the zone of the schedule.
func (j *Job) FindDateZone() *time.Location {
	for _, variable := range slices.Backward(slices.Concat(j.Environ(), j.Env)) {
		if tz, found := strings.CutPrefix(variable, "TZ="); found {
			return zoneOfTZ(strings.TrimPrefix(tz, ":"))
		}
	}
	return time.Local
}

// zoneOfTZ reads a value of TZ as the C library does: as a file, a name, or a rule such as JST-9. Any other
// value means UTC.
func zoneOfTZ(tz string) *time.Location {
	zone, err := time.LoadLocation(tz)
	if filepath.IsAbs(tz) {
		zone, err = readZone(tz, "")
	}
	if err != nil {
		// Package time reads a rule only at the end of a zone file. So put it after an empty one, which
		// has a header and one record of zeros, once for each of two versions.
		empty := "TZif2" + strings.Repeat("\x00", 31) + "\x00\x00\x00\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 7)
		zone, err = time.LoadLocationFromTZData(tz, []byte(empty+empty+"\n"+tz+"\n"))
	}
	if err != nil {
		return time.UTC
	}
	return zone
}
