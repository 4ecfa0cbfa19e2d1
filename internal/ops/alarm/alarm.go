// Package alarm decides when the commands of --notify, --on-failure and --on-recovery run.
// [problems.Assess] says what the problems are; this package only times and reports them.
//
// The rules:
//
//   - An id is reported when it has had a problem that fails "status --strict" for [ReportAfter]. A
//     crash loop or a failed run is reported at once, by its singleton: see [hooks.WithAlarm].
//   - A reported id is not reported again, whatever its problem turns into, until it has recovered: it
//     has had no such problem for [recoverAfter].
//   - Jobs that have the same kind of problem at the same time share one message, and one recovery.
//   - One replica of a program reports: the one that has the program's hidden lease. That lease follows
//     the holder, and its checkpoint tells the next replica what has been reported. While no replica
//     can get the lease, the last one that had it goes on; if that one is gone, each replica that reaches
//     the cluster does. A replica that has not reached the cluster since its start reports that itself.
//   - --on-failure and --on-recovery get each message once. --notify is called until it has heard of
//     each reported id, and later of its recovery: see [notification]. A message that could not be sent is
//     dropped if the cluster then shows that the work went on.
//   - --notify also hears once of a warning that has lasted for [warnAfter], and of its end: see [warnings].
//     The warnings about hosts and the cluster have one hidden lease for all programs: see [WatchCluster].
//
// A tracker applies the rules, without I/O or a clock. A [Watcher] feeds it, and takes the lease.
package alarm

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/jobset"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

const (
	// ReportAfter is how long a problem must last. An ordinary fail-over takes less.
	ReportAfter = 30 * time.Second

	// recoverAfter is how long a problem must be gone. One may vanish for a moment in a hand-over.
	recoverAfter = 10 * time.Second
)

// NoAnswer is the problem of a cluster that cannot be inspected.
const NoAnswer problems.Kind = "cluster does not answer"

// Receivers are where messages go.
type Receivers struct {
	// Send takes a message for --on-failure or --on-recovery. It must not block.
	Send func(Message)

	// Notify runs the command of --notify, and is nil without that flag. It limits its own time: a
	// shutdown must not interrupt a call, or nobody would know whether the message has arrived.
	Notify func(Message) error

	// Hint tells status whether Notify keeps failing. It may be nil.
	Hint hooks.Hinter

	// Done is closed when the process has no time for further calls. It may be nil.
	Done <-chan struct{}
}

// Program is the work that the replicas of one command line share.
type Program struct {
	// IDs has the id of a command, the name of a crontab, or the sorted ids of a crontab without a
	// name. The holder of the first id reports for all. Only [WatchCluster] has a program without ids.
	IDs []string

	// NoRestart says that the child is not restarted, so its singleton reports each failure.
	NoRestart bool

	// GivesUp says that the process exits with an error if it does not reach its cluster in time. It
	// sends no message for that: it would delay the exit, and no recovery could follow.
	GivesUp bool
}

// OfCrontab returns the program of a crontab, whose name may be empty. Without a name, it is another
// program whenever its ids change.
func OfCrontab(name string, jobs []jobset.Job) Program {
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

// isCluster reports whether this is the program of [WatchCluster].
func (p Program) isCluster() bool { return len(p.IDs) == 0 }

// leaseID returns the id of the program's hidden lease.
func (p Program) leaseID() string {
	if p.isCluster() {
		return hooks.HiddenID("warnings", "")
	}
	return hooks.HiddenID("alarm", strings.Join(p.IDs, "\n"))
}

// roundInterval returns the pause between two rounds of the program's watcher.
func (p Program) roundInterval() time.Duration {
	if p.isCluster() {
		return clusterInterval
	}
	return interval
}

// reminderInterval returns the time between two messages about a problem. A program without restarts
// may exist only for its daily run, which is a little early on some days.
func (p Program) reminderInterval() time.Duration {
	if p.NoRestart {
		return remindAfter - time.Hour
	}
	return remindAfter
}

// owns reports whether an id belongs to the program.
func (p Program) owns(id highlander.IDStatus) bool {
	if _, found := slices.BinarySearch(p.IDs, id.ID); found || p.isCluster() {
		return found
	}
	name := p.IDs[0]
	return strings.HasPrefix(id.ID, name+"/") && cronline.OriginOf(id.Checkpoint).Crontab == name
}

// reportedFailure returns the kind of failure that a singleton has reported for an id, until the
// series of failures has ended. Otherwise it returns "".
func (p Program) reportedFailure(id highlander.IDStatus) problems.Kind {
	f := id.Failure
	if f == nil || f.InRow == 0 {
		return ""
	}

	wasReleased := len(id.History) > 0 && id.History[0].Reason == highlander.ReasonFailed
	isFinal := p.NoRestart && (wasReleased || id.State == highlander.IDFinished)
	if !isFinal && f.Tick.IsZero() && f.InRow < hooks.CrashLoopFailures {
		return ""
	}
	return kindOf(*f, isFinal)
}

// kindOf names a failure that a singleton reports.
func kindOf(f highlander.Failure, isFinal bool) problems.Kind {
	switch {
	case isFinal:
		return problems.Failed
	case !f.Tick.IsZero():
		return problems.RunFailed
	}
	return problems.CrashLoop
}

// isFailure reports whether kindOf returns a kind. The cluster keeps such a failure for any node to report.
func isFailure(kind problems.Kind) bool {
	return kind == problems.Failed || kind == problems.RunFailed || kind == problems.CrashLoop
}
