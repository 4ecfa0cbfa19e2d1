package jobset

import (
	"fmt"
	"testing"

	"highlander"
)

func TestLargestCrontabFitsItsCheckpoint(t *testing.T) {
	r := roster{}
	for i := range MaxNamedJobs {
		r.add(fmt.Sprint("job-", i))
	}
	must(t, highlander.ValidateCheckpoint(r.encode(true)))
}

// The checkpoint of a name must stay readable.
func TestStoredRosterIsRead(t *testing.T) {
	r, err := decodeRoster([]byte("crontab 1\n\xba\x78\x16\xbf"))
	must(t, err)
	if !r.has("abc") || r.has("abd") {
		t.Errorf("roster %v", r)
	}
}
