package main

import (
	"fmt"
	"strings"
	"time"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/host"
	"highlander/cron"
)

// parseZone reads the value of --zone. Its errors are usage errors.
func parseZone(name string) (zone *time.Location, err error) {
	if name = strings.TrimSpace(name); strings.EqualFold(name, "local") {
		zone, err = host.Zone()
	} else {
		zone, err = cron.LoadZone(name)
	}
	if err != nil {
		return nil, cli.UsageErrorf("--zone: %w", err)
	}
	return zone, nil
}

// defaultZoneWarnings returns a warning if cron would not use UTC on this host.
func defaultZoneWarnings() []string {
	zone, err := host.Zone()
	switch {
	case err != nil:
		return []string{fmt.Sprintf("schedules are in UTC, which may not be the time zone of this host (%v); choose a zone with --zone", err)}
	case host.IsUTC(zone):
		return nil
	}
	return []string{fmt.Sprintf("schedules are in UTC, but the time zone of this host is %s; give --zone local to follow it as cron does, or --zone UTC", zone)}
}
