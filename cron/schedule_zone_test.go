package cron

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestErrorOfAZoneNamesTzdataOnlyIfTheDataIsMissing(t *testing.T) {
	withoutData := func(string) (*time.Location, error) { return nil, errors.New("unknown time zone") }
	if _, err := loadZone("Europe/Berlin", withoutData); err == nil || !strings.Contains(err.Error(), `import _ "time/tzdata"`) {
		t.Errorf("without zone data, the error is %v", err)
	}
	if _, err := LoadZone("Berlin"); err == nil || !strings.HasSuffix(err.Error(), "such as UTC or Europe/Berlin is allowed") {
		t.Errorf("for a wrong name, the error is %v", err)
	}
}

func TestZoneIsLoadedOnceForAListAndAgainLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := func() *time.Location {
			zone, err := LoadZone("Africa/Windhoek") // no parallel test uses it
			must(t, err)
			return zone
		}
		first := load()
		if load() != first {
			t.Error("the zone was loaded twice")
		}
		if time.Sleep(time.Minute); load() == first {
			t.Error("the zone was not loaded again")
		}
	})
}
