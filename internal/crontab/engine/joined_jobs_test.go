package engine

import (
	"fmt"
	"testing"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

func TestLargestCrontabFitsItsCheckpoint(t *testing.T) {
	r := joinedJobs{}
	for i := range MaxNamedJobs {
		r.add(fmt.Sprint("job-", i))
	}
	must(t, hooks.ValidateCheckpoint(r.encode(cronline.Pause{IsOn: true, Until: time.Now()})))
}

// The checkpoint of a name must stay readable.
func TestStoredJoinedJobsAreRead(t *testing.T) {
	r, err := decodeJoinedJobs([]byte("crontab 1\n\xba\x78\x16\xbf"))
	must(t, err)
	if !r.has("abc") || r.has("abd") {
		t.Errorf("joined jobs %v", r)
	}
}
