// Package alarm decides when the commands of --notify, --on-failure and --on-recovery run, and on which node. In a
// Go program, the function of package notify takes the place of --notify.
// [problems.Assess] decides what the problems are.
//
// Each node runs a [Watcher], which does the I/O and passes the results to a tracker, which applies the rules.
// The watchers of a [Program] compete for an internal lease, the reporter lease. Its holder sends the messages,
// and records them in the checkpoint of that lease.
//
// docs/design/life-of-a-message.md explains the states, the saved record and the guarantees.
package alarm

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

const (
	// ReportAfter is how long an error must last before a message is sent. It is longer than an ordinary
	// take-over, so that a take-over causes no message.
	ReportAfter = 30 * time.Second

	// recoverAfter is how long an error must be absent before its recovery is sent, because an error can
	// disappear for a moment during a hand-over.
	recoverAfter = 10 * time.Second
)

// NoAnswer is the kind of problem that a node reports when it cannot reach or inspect its cluster.
const NoAnswer problems.Kind = "cluster does not answer"

// Receivers has the callbacks through which a [Watcher] delivers its messages.
type Receivers struct {
	// Send queues a message for the command of --on-failure or --on-recovery. It must not block. It is nil in a Go
	// program.
	Send func(Message)

	// Notify runs the command of --notify, and is nil without that flag. It takes no context and must enforce
	// its own timeout, because if a shutdown interrupted the command, nobody would know whether the message had
	// been delivered.
	Notify func(Message) error

	// Done is closed when the exiting process can wait no longer for retries of Notify. It may be nil.
	Done <-chan struct{}
}

func (r Receivers) send(m Message) {
	if r.Send != nil {
		r.Send(m)
	}
}

// Program describes the work that a [Watcher] monitors: a command, a crontab or a Go program. The processes that
// run the same program on different nodes are its replicas.
type Program struct {
	// IDs has the id of a command, the name of a crontab, or the sorted job ids of an unnamed crontab. The node
	// that holds the first id normally sends the messages for all of them. IDs is empty only for
	// [WatchCluster]. For a Go program it has only a name, which is not an id: see [OfGo].
	IDs []string

	// NoRestart is true if the child is not restarted. Each failure is then final and is reported, whereas a
	// restarted child is reported only when it is in a crash loop.
	NoRestart bool

	// GivesUp is true if the process exits with an error when it cannot reach its cluster in time after its
	// start (--wait). That outage is not reported, because sending would delay the exit, and no process would
	// remain to send the recovery.
	GivesUp bool

	goProgram *goProgram // nil for a program of the command
}

// OfCrontab returns the program of a crontab, whose name may be empty. An unnamed crontab is identified by the
// ids of its jobs, so it counts as a new program whenever those ids change.
func OfCrontab(name string, jobs []engine.Job) Program {
	if name != "" {
		return Program{IDs: []string{name}}
	}

	var ids []string
	for _, job := range jobs {
		ids = append(ids, job.ID)
	}
	slices.Sort(ids)
	return Program{IDs: ids}
}

// isCluster reports whether p is the empty Program, which [WatchCluster] uses to monitor the hosts and the
// cluster instead of any ids.
func (p Program) isCluster() bool { return len(p.IDs) == 0 }

// leaseID returns the id of the reporter lease, the internal lease whose holder sends the program's messages.
func (p Program) leaseID() string {
	if p.isCluster() {
		return hooks.HiddenID("warnings", "")
	}
	if p.isGo() {
		return hooks.HiddenID("notify", p.IDs[0])
	}
	return hooks.HiddenID("alarm", strings.Join(p.IDs, "\n"))
}

// reminderInterval returns how long after the last message about an error a reminder is due. It is an hour
// shorter for a program without restarts, because such a process may exist only during a daily run, and would
// skip the reminder whenever it started a little earlier than the day before.
func (p Program) reminderInterval() time.Duration {
	if p.NoRestart {
		return remindAfter - time.Hour
	}
	return remindAfter
}

// owns reports whether an id belongs to the program: it is in p.IDs, or is a job of the named crontab.
func (p Program) owns(id highlander.IDStatus) bool {
	if _, found := slices.BinarySearch(p.IDs, id.ID); found || p.isCluster() {
		return found
	}
	name := p.IDs[0]
	return strings.HasPrefix(id.ID, name+"/") && cronline.OriginOf(id.Checkpoint).Crontab == name
}

// reportedFailure returns the kind of an id's current failure, if it is a failure that the failing node reports
// directly to --on-failure: a final failure, a failed run or a crash loop. It returns "" for other failures,
// and after the child has recovered.
func (p Program) reportedFailure(id highlander.IDStatus) problems.Kind {
	f := id.Failure
	if f == nil || f.InRow == 0 {
		return ""
	}

	wasReleased := len(id.History) > 0 && id.History[0].Reason == highlander.ReasonFailed
	isFinal := (p.NoRestart || p.isGo() && p.goProgram.served[id.ID].NoRestart) && (wasReleased || id.State == highlander.IDFinished)
	if !isFinal && f.Tick.IsZero() && f.InRow < hooks.CrashLoopFailures {
		return ""
	}
	return kindOf(*f, isFinal)
}

// kindOf returns the kind of problem for a failure that a singleton reports. isFinal is true if the child will
// not be restarted.
func kindOf(f highlander.Failure, isFinal bool) problems.Kind {
	switch {
	case isFinal:
		return problems.Failed
	case !f.Tick.IsZero():
		return problems.RunFailed
	}
	return problems.CrashLoop
}

// isFailure reports whether kind is one of the results of kindOf. The cluster stores these failures with the
// id, so any node can still report them later.
func isFailure(kind problems.Kind) bool {
	return kind == problems.Failed || kind == problems.RunFailed || kind == problems.CrashLoop
}
