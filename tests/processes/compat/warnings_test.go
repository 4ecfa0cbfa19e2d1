//go:build unix

package compat

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// dueWarning is the record of messages that a node stores when the job has had no standby for ten minutes, just
// before it calls --notify. A node that starts from this record sends the warning at once.
const (
	dueWarning      = `{"incidents":null,"notices":null,"warnings":[{"id":"job","kind":"no standby","since":1798709651,"count":1,"keys":"XoyZ","group":"no standby"}]}`
	dueWarningSince = 1798709651

	reporterLeaseOfJob = "highlander:internal:alarm:5e8c9902207afaeb"
)

// One release sends a warning, and the other takes over. It must not repeat the warning, and has to send its end.
func TestWarningCarriesOver(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m, fromDir, toDir := newMigration(t, "embedded", from, to), t.TempDir(), t.TempDir()
		messages := outputFile{filepath.Join(t.TempDir(), "messages")}
		must(t, os.WriteFile(messages.path, nil, 0o600))
		start := func(r *release, url string) *process {
			notify := `echo "$HIGHLANDER_SEVERITY ` + r.name + `|$HIGHLANDER_STATE|$HIGHLANDER_ID|$HIGHLANDER_PROBLEM|$HIGHLANDER_SINCE" >>'` + messages.path + "'"
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", leapDay, "--notify", notify, "--", "false")
		}
		variables := "|job|no standby|" + time.Unix(dueWarningSince, 0).UTC().Format(time.RFC3339)
		checkWarnings := func(want ...string) {
			t.Helper()
			if got := messages.awaitReports(t, "warning", len(want)); !slices.Equal(got, want) {
				t.Fatalf("the warnings are %q, want %q", got, want)
			}
		}

		storeRecordOfMessages(t, from, fromDir, dueWarning)
		first := start(from, withState(m.fromURL, fromDir))
		warning := from.name + "|problem" + variables
		checkWarnings(warning)

		m.replace(first, syscall.SIGTERM, func() *process { return start(to, withState(m.toURL, toDir)) })
		to.awaitStatus(t, m.toURL, "the warning lasts", func(s listedStatus) bool { return s.isOn("to") && s.hasProblem("no standby") })

		// A node that takes the warning for unsent repeats it at once, but a node that has lost it does so only
		// after ten minutes. So let a failed run make the second node rewrite the record, and check that too.
		to.request(t, m.toURL, "trigger")
		messages.awaitReports(t, "error", 1)
		checkWarnings(warning)
		eventually(t, "the rewritten record", func() error { return checkWarningsAreKept(fromDir, toDir) })

		if !suite.Soak {
			return // the end of a warning is sent after a minute
		}
		to.request(t, m.toURL, "reset")
		messages.awaitReports(t, "error", 2) // the warning has now been shown for another 10 s
		start(from, m.back().toURL)
		checkWarnings(warning, to.name+"|recovered"+variables)
	})
}

// storeRecordOfMessages leaves a record of the job's messages in a new state folder.
func storeRecordOfMessages(t *testing.T, r *release, dir, record string) {
	node := r.startBinary(t, r.program(t), withState(loneURL("before"), dir), reporterLeaseOfJob, "checkpoint", hex.EncodeToString([]byte(record)))
	checkLoadsAndSaves(t, node, "")
	node.stop(t, syscall.SIGTERM)
}

// checkWarningsAreKept checks that the record in laterDir has a notice of an error, and the same warnings as
// the record in earlierDir. It ignores the fields that only one of the releases knows.
func checkWarningsAreKept(earlierDir, laterDir string) error {
	var earlier, later struct {
		Notices  []struct{}
		Warnings []struct {
			ID, Kind, Keys, Group string
			Since, Count, Sent    int64
		}
	}
	earlierText, earlierErr := readRecordOfMessages(earlierDir)
	laterText, laterErr := readRecordOfMessages(laterDir)
	if err := errors.Join(earlierErr, laterErr, json.Unmarshal(earlierText, &earlier), json.Unmarshal(laterText, &later)); err != nil {
		return err
	}

	isSent := len(earlier.Warnings) == 1 && earlier.Warnings[0].Sent != 0
	if !isSent || len(later.Notices) == 0 || !reflect.DeepEqual(later.Warnings, earlier.Warnings) {
		return fmt.Errorf("the record was %s, and is now %s", earlierText, laterText)
	}
	return nil
}
