package cron

import (
	"errors"
	"strings"
	"testing"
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
