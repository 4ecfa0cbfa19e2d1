//go:build unix

package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// messageVariables are the same in the report of a failure and in the report of its recovery.
const messageVariables = `"$HIGHLANDER_ID|$HIGHLANDER_PROBLEM|$HIGHLANDER_SINCE"`

// One release reports a failure, and the other its recovery. In between, a node without the flags
// ends the failure, so that the last node can know of it only from the record of messages.
func TestRecordOfMessagesCarriesOver(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		messages := outputFile{filepath.Join(t.TempDir(), "messages")}
		must(t, os.WriteFile(messages.path, nil, 0o600))
		redirect := "exec >>'" + messages.path + "'; "
		hooks := []string{
			"--on-failure", redirect + "echo failure " + messageVariables,
			"--on-recovery", redirect + "echo recovery " + messageVariables + `; echo details "$HIGHLANDER_NODE $HIGHLANDER_MESSAGE"`,
		}

		dir := t.TempDir()
		start := func(r *release, name, command string, flags ...string) (*process, string) {
			return startJobWithState(t, r, name, dir, command, flags)
		}

		node, cluster := start(from, "from", "false", hooks...)
		from.request(t, cluster, "trigger")
		failure := messages.awaitReports(t, "failure", 1)[0]
		eventually(t, "the record of messages", func() error { return checkMessageIsStored(dir) })
		node.stop(t, syscall.SIGTERM)

		node, cluster = start(to, "between", "true")
		to.request(t, cluster, "trigger")
		to.awaitStatus(t, cluster, "the failure ends", func(s listedStatus) bool {
			return s.hasFields("ids.failure.error string") && !s.hasFields("ids.failure.in_row float64")
		})
		node.stop(t, syscall.SIGTERM)

		start(to, "to", "true", hooks...)
		if recovery := messages.awaitReports(t, "recovery", 1)[0]; recovery != failure {
			t.Errorf("the recovery has the variables %q, and the failure had %q", recovery, failure)
		}
		// A node that does not recognize the job in the record reports it as removed.
		if details := messages.awaitReports(t, "details", 1)[0]; !strings.HasPrefix(details, "to#") || !strings.Contains(details, "recovered") {
			t.Errorf("the recovery has the node and message %q", details)
		}
		if failures := messages.reports(t, "failure"); len(failures) != 1 {
			t.Errorf("the failure is reported more than once: %q", failures)
		}
	})
}

// One release tells --notify of a problem, and the other of its end. If the second could not read the
// stored notice, it would repeat the problem or send no recovery.
func TestNoticeCarriesOver(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		dir := t.TempDir()
		messages, environment := outputFile{filepath.Join(t.TempDir(), "messages")}, filepath.Join(t.TempDir(), "environment")
		must(t, os.WriteFile(messages.path, nil, 0o600))
		notify := []string{"--notify", "env >'" + environment + "'; " +
			`echo "$HIGHLANDER_STATE $HIGHLANDER_ID|$HIGHLANDER_PROBLEM|$HIGHLANDER_SINCE" >>'` + messages.path + "'"}

		node, cluster := startJobWithState(t, from, "from", dir, "echo disk full; exit 7", notify)
		from.request(t, cluster, "trigger")
		want := messages.awaitReports(t, "problem", 1)
		must(t, checkAlarm(from, environment, jobID))
		node.stop(t, syscall.SIGTERM) // it stores the result of the call first

		_, cluster = startJobWithState(t, to, "to", dir, "true", notify)
		to.request(t, cluster, "trigger")
		messages.awaitReports(t, "recovered", 1)
		for _, state := range []string{"problem", "recovered"} {
			if got := messages.reports(t, state); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", state, got, want)
			}
		}
	})
}

// messageFlags returns the release's flags for messages. Their commands append "KEYWORD VARIABLES" to a file.
func (r *release) messageFlags(t *testing.T) (messages outputFile, flags []string) {
	messages = outputFile{filepath.Join(t.TempDir(), "messages")}
	must(t, os.WriteFile(messages.path, nil, 0o600))
	report := func(keyword string) string {
		return "echo " + keyword + " " + messageVariables + " >>'" + messages.path + "'"
	}
	flags = []string{"--on-failure", report("failure"), "--on-recovery", report("recovery")}
	if r.atLeast(v05) {
		flags = append(flags, "--notify", report("$HIGHLANDER_STATE"))
	}
	return messages, flags
}

// startJobWithState starts the only node of a cluster with the state folder dir, and waits until it holds the job.
func startJobWithState(t *testing.T, r *release, name, dir, command string, flags []string) (node *process, cluster string) {
	t.Helper()
	cluster = withState(loneURL(name), dir)
	args := append([]string{"cron", "--id", jobID, "--cluster", cluster, "--schedule", leapDay}, flags...)
	node = r.start(t, append(args, "--", "sh", "-c", command)...)
	r.awaitJob(t, cluster, "the job has a holder", func(j listedJob) bool { return j.isOn(name) })
	return node, cluster
}

// checkMessageIsStored checks that a state folder has a message about a failed run. No command shows that.
func checkMessageIsStored(dir string) error {
	record, err := readRecordOfMessages(dir)
	if err != nil {
		return err
	}
	if !bytes.Contains(record, []byte("last run failed")) {
		return fmt.Errorf("the record is %q", record)
	}
	return nil
}

// readRecordOfMessages returns the record of the only program in a state folder.
func readRecordOfMessages(dir string) ([]byte, error) {
	files, err := filepath.Glob(filepath.Join(dir, "records", "highlander_internal_alarm_*.json"))
	if err != nil || len(files) == 0 {
		return nil, errors.Join(errors.New("found no file"), err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		return nil, err
	}

	var file struct {
		Content struct {
			Record struct{ Checkpoint struct{ Data []byte } }
		}
	}
	err = json.Unmarshal(text, &file)
	return file.Content.Record.Checkpoint.Data, err
}
