package cronhost

import (
	"testing"
	"time"
)

func TestDateZoneIsThatOfTheCommandsTZ(t *testing.T) {
	t.Setenv("TZ", "Asia/Tokyo")
	summer := time.Date(2027, 7, 1, 0, 0, 0, 0, time.UTC)
	for variable, want := range map[string]string{
		"CRON_TZ=Europe/Berlin":         "+09:00",
		"TZ=Europe/Berlin":              "+02:00",
		"TZ=:America/New_York":          "-04:00",
		"TZ=XYZ-3:27":                   "+03:27",
		"TZ=CET-1CEST,M3.5.0,M10.5.0/3": "+02:00",
		"TZ=Nowhere/Town":               "+00:00",
		"TZ=/no/such/file":              "+00:00",
		"TZ=":                           "+00:00",
	} {
		var job Job
		job.Env = []string{variable}
		if got := summer.In(job.FindDateZone()).Format("-07:00"); got != want {
			t.Errorf("%s: the offset is %s, want %s", variable, got, want)
		}
	}
}
