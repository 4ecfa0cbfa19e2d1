package cronhost

import (
	"strings"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/test/suite"
)

func TestPrintTicksEscapesTheID(t *testing.T) {
	for _, schedule := range []string{"@daily", "@reboot"} {
		var out strings.Builder
		suite.Must(t, PrintTicks(&out, Job{Job: engine.Job{Job: cron.Job{ID: "a\u202eb", Schedule: schedule}}}, time.Now(), 1))
		if !strings.HasSuffix(out.String(), " a\\u202eb\n") {
			t.Errorf("%s: it prints %q", schedule, out.String())
		}
	}
}
