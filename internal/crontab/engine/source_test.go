package engine

import (
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

func TestSourceFollowsAReloadDuringARun(t *testing.T) {
	for _, name := range []string{"shop", ""} {
		t.Run("name="+name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				id, job := JobID(name, "report"), hourly("report", 30*time.Minute)
				job.Source = cronline.Source{Line: 3, Command: "./report"}
				a := w.serveSet("a", Config{Name: name}, job)
				w.until("1h10m")

				for _, source := range []cronline.Source{{Line: 7, Command: "./report"}, {Line: 7}} { // moved, then private
					job.Source = source
					a.reload(job)
					time.Sleep(time.Second)
					if s := w.status(id); s.Line != source.Line || s.Command != source.Command || s.Running == nil {
						t.Errorf("after a reload with %+v, the status is %+v", source, s)
					}
				}

				w.until("1h50m")
				w.expectStarts("report@01:00/a")
				if counts := w.status(id).Counts; counts != (cron.Counts{Succeeded: 1}) {
					t.Errorf("counts %+v", counts)
				}
			})
		})
	}
}
