package story

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/alarm"
	"highlander/internal/test/suite"
)

// sound has a worker that moves from a to b in a deploy, a job that runs every minute, and a
// crontab that gains a line.
var sound = Story{
	Cluster: Cluster{Kind: InMemory},
	Program: Program{
		Workers: []Worker{{ID: "worker", Checkpoint: true, Placement: Placement{Spread: true}}},
		Jobs:    []Job{{ID: "job", Placement: Placement{Spread: true}, Every: minute, Takes: 5 * second}},
		Crontab: editedCrontab.Program.Crontab,
	},
	Replicas: replicasOn("a"),
	Events: []Event{
		{After: 70 * second, Action: Join{"b", oldVersion}},
		{After: second, Action: Leave{}},
		{After: second, Action: Join{"c", oldVersion}},
		{After: 70 * second, Action: Reload{Version: newVersion}},
	},
	Quiet: 10 * minute,
}

// lastSafetyRule is the position in Rules of the last rule that the safety part must check.
const lastSafetyRule = 3

// settledRuleNumber is the position in Rules of the settled rule.
const settledRuleNumber = 18

// plantedFaults each change the journal of a sound story into one that a faulty product would leave.
var plantedFaults = []struct {
	name  string
	rule  int
	text  string
	plant func(j *Journal, worker, job []*Run)
}{
	{"two children", 1, "while it runs on", func(_ *Journal, worker, _ []*Run) {
		worker[0].To += second
	}},
	{"a token that does not grow", 1, "follows token", func(_ *Journal, worker, _ []*Run) {
		worker[1].Token = worker[0].Token
	}},
	{"an added child that runs twice", 1, "while it runs on", func(j *Journal, worker, _ []*Run) {
		added := *worker[0]
		added.ID = accountWorker.ID
		j.Runs = append(j.Runs, &added, &added)
	}},
	{"a netsplit that status does not show", 9, "a side of the netsplit", func(j *Journal, _, _ []*Run) {
		j.Sides = []Side{{Snapshot: last(j.Snapshots)}}
	}},
	{"a pause of a sound cluster", 9, "all machines work", func(j *Journal, _, _ []*Run) {
		j.Snapshots[len(j.Snapshots)-1].Pause.Cause = "a waits for its quorum"
	}},
	{"a wait that ends with another run", 16, "with another run", func(j *Journal, _, job []*Run) {
		plantWait(j, job[0]).Result.Tick = epoch.Add(job[1].Tick)
	}},
	{"a wait with a wrong outcome", 16, "has succeeded on", func(j *Journal, _, job []*Run) {
		plantWait(j, job[0]).Result.Outcome = cron.Failed
	}},
	{"a wait that never ends", 16, "the wait goes on", func(j *Journal, _, job []*Run) {
		plantWait(j, job[0]).To = Never
	}},
	{"a wait that gives up", 16, "without an outcome", func(j *Journal, _, job []*Run) {
		plantWait(j, job[0]).Err = errors.New("no holder")
	}},
	{"a result that OnResult does not hear", 17, "has not heard", func(j *Journal, _, _ []*Run) {
		j.Heard = j.Heard[:len(j.Heard)-2]
	}},
	{"a result that OnResult hears twice", 17, "again", func(j *Journal, _, _ []*Run) {
		j.Heard = append(j.Heard, last(j.Heard))
	}},
	{"a wrong result for OnResult", 17, "is recorded as failed", func(j *Journal, _, _ []*Run) {
		j.Heard[0].Outcome = cron.Failed
	}},
	{"a pause that does not end", 5, "has not started", func(j *Journal, _, job []*Run) {
		j.Commands = append(j.Commands, &Command{Span: job[1].Span, Verb: Pause, ID: "job", Until: job[2].From - second})
		j.Runs = slices.DeleteFunc(j.Runs, func(r *Run) bool { return r == job[2] })
	}},
	{"work on a sick host", 15, "on the sick host", func(j *Journal, worker, _ []*Run) {
		plantSickness(j, last(worker).Process.Host)
	}},
	{"a worker that waits for a sick host", 15, "does not run", func(j *Journal, worker, _ []*Run) {
		plantSickness(j, "d")
		last(worker).To = j.Quiet.To - 3*second
	}},
	{"a tick that waits for a sick host", 15, "has not started", func(j *Journal, _, job []*Run) {
		plantSickness(j, "d")
		last(job).From += 3 * second
	}},
	{"a tick twice", 1, "starts again", func(_ *Journal, _, job []*Run) {
		job[1].Tick = job[0].Tick
	}},
	{"a daemon that outlasts its lease", 1, "has outlasted its lease", func(_ *Journal, _, job []*Run) {
		job[0].Daemon = Daemon{To: job[0].To, Cause: highlander.ErrShutdown, LeaseLost: true}
	}},
	{"a daemon that outlasts an expiry", 1, "has outlasted its lease", func(j *Journal, _, job []*Run) {
		plantDaemonInExpiry(j, job[0])
		job[0].Daemon.To = last(j.Commands).To + ms
	}},
	{"a lease lost without an outage", 4, "lease lost", func(_ *Journal, worker, _ []*Run) {
		worker[0].Cause = highlander.ErrLeaseLost
	}},
	{"a move before the quiet time of spreading", 4, "moved", func(_ *Journal, worker, _ []*Run) {
		worker[0].Cause = highlander.ErrMoved
	}},
	{"a run that placement interrupts", 4, "its run is stopped", func(_ *Journal, _, job []*Run) {
		job[1].Ending, job[1].Told, job[1].Cause = Stopped, job[1].To, highlander.ErrMoved
	}},
	{"a lost tick", 5, "has not started", func(j *Journal, _, job []*Run) {
		j.Runs = slices.DeleteFunc(j.Runs, func(r *Run) bool { return r == last(job) })
	}},
	{"a late tick", 5, "has not started", func(_ *Journal, _, job []*Run) {
		job[2].From += 3 * second
	}},
	{"a move long after the last event", 6, "spreading moves sound ids", func(_ *Journal, _, job []*Run) {
		last(job).Token++
		last(job).LeaseSince = last(job).From
	}},
	{"counts that stay uneven", 6, "uneven", func(j *Journal, _, _ []*Run) {
		ids := last(j.Snapshots).IDs
		ids[0].Holder = last(ids).Holder
	}},
	{"a preferred node that never preempts", 6, "has not preempted", func(j *Journal, _, _ []*Run) {
		j.Story.Program.Jobs = slices.Clone(j.Story.Program.Jobs)
		j.Story.Program.Jobs[0].Placement = preferring(otherHost(j, "job"))
	}},
	{"a worker that stays where it fails", 6, "only where it is faulty", func(j *Journal, worker, _ []*Run) {
		stuck := *last(worker)
		stuck.From = j.Quiet.To
		j.Runs = append(j.Runs, &stuck)
		j.Story.Program.Workers = slices.Clone(j.Story.Program.Workers)
		j.Story.Program.Workers[0].Fault = Fault{Symptom: Fails, After: second, Hosts: []Host{stuck.Process.Host}}
	}},
	{"a job that keeps returning to where it fails", 6, "for a faulty one", func(j *Journal, _, job []*Run) {
		faulty := last(j.Processes)
		for i, r := range job[2:] {
			r.Process, r.LeaseSince = j.Processes[1+i%2], r.From
		}
		j.Quiet.To = j.Quiet.From + minute
		j.Story.Program.Jobs = slices.Clone(j.Story.Program.Jobs)
		j.Story.Program.Jobs[0].Fault = Fault{Symptom: Fails, Hosts: []Host{faulty.Host}}
	}},
	{"a failure recorded as a success", 7, "is recorded as " + string(cron.Succeeded), func(_ *Journal, _, job []*Run) {
		last(job).Ending = Failed
	}},
	{"a death that did not happen", 7, `has ended as "died"`, func(j *Journal, _, _ []*Run) {
		last(j.Snapshots).Status("worker").History[0].Reason = highlander.ReasonDied
	}},
	{"a lost checkpoint", 2, "loads the checkpoint", func(_ *Journal, worker, _ []*Run) {
		worker[1].Loaded = 0
	}},
	{"a tick during a pause", 2, "during a pause", func(j *Journal, _, job []*Run) {
		j.Commands = append(j.Commands, &Command{Span: job[1].Span, Verb: Pause, ID: "job"})
	}},
	{"a line that starts during a pause", 2, "during a pause", func(j *Journal, _, job []*Run) {
		j.Commands = append(j.Commands, &Command{Span: job[1].Span, Verb: Pause, ID: crontabName})
	}},
	{"an unexpected error of Serve", 3, "Serve returns", func(j *Journal, _, _ []*Run) {
		j.Processes[0].GaveUpOn, j.Processes[0].Err = "worker", highlander.ErrLeaseLost
	}},
	{"a slow hand-over", 7, "runs nowhere", func(_ *Journal, worker, _ []*Run) {
		worker[1].From += 3 * second
	}},
	{"a tick of an edited line twice", 1, "starts again", func(j *Journal, _, _ []*Run) {
		last(j.RunsOf("edited")).Tick = j.RunsOf("edited")[0].Tick
	}},
	{"more runs than the limit", 8, "more than 1 runs", func(j *Journal, _, _ []*Run) {
		j.Story.Program.Crontab = &Crontab{MaxRuns: 1, Lines: j.Story.Program.Crontab.Lines}
	}},
	{"a lost tick of an edited line", 8, "has not started", func(j *Journal, _, _ []*Run) {
		lost := j.RunsOf("edited")[4] // the first tick after the reload
		j.Runs = slices.DeleteFunc(j.Runs, func(r *Run) bool { return r == lost })
	}},
	{"an edited line that loses its history", 8, "its history has", func(j *Journal, _, _ []*Run) {
		j.Runs = append(j.Runs, j.RunsOf("edited")[0])
	}},
	{"a new line that catches up", 8, "catches up", func(j *Journal, _, _ []*Run) {
		j.RunsOf("added")[0].Tick = minute
	}},
	{"a run that a reload stops", 8, "its run is stopped", func(j *Journal, _, _ []*Run) {
		r := j.RunsOf("edited")[3]
		r.Told, r.Cause = r.To, highlander.ErrShutdown
	}},
	{"a removed line that is not retired", 8, "lists the jobs", func(j *Journal, _, _ []*Run) {
		s := &j.Snapshots[len(j.Snapshots)-1]
		s.IDs = append(s.IDs, highlander.IDStatus{ID: "shop/edited-v1"})
	}},
	{"a worker that is gone, and looks well", 9, "has not run since", func(j *Journal, worker, _ []*Run) {
		last(worker).To = j.Quiet.From
	}},
	{"a worker that works, and looks ill", 9, "has worked since", func(j *Journal, _, _ []*Run) {
		last(j.Snapshots).IDs[len(last(j.Snapshots).IDs)-1].Failures = 3
	}},
	{"a failed run that is no problem", 9, "its last run has failed", func(_ *Journal, _, job []*Run) {
		last(job).Ending = Failed
	}},
	{"a hung run that is no problem", 9, "its run has hung", func(j *Journal, _, job []*Run) {
		j.Runs = slices.DeleteFunc(j.Runs, func(r *Run) bool { return slices.Contains(job[4:], r) })
		job[3].To = Never
	}},
	{"a stale copy of the crontab that is no problem", 9, "copies differ", func(j *Journal, _, _ []*Run) {
		last(j.Processes).Copies = last(j.Processes).Copies[:1]
	}},
	{"a failure that did not happen", 9, "did not happen", func(j *Journal, worker, _ []*Run) {
		last(j.Snapshots).IDs[0].Failure = &highlander.Failure{Time: epoch.Add(worker[0].To), Node: worker[0].Process.Node}
	}},
	{"a problem without a message", 10, "is not reported", func(j *Journal, worker, _ []*Run) {
		j.Story.Program.Messages = true
		last(worker).To, last(worker).Ending = j.Quiet.From, Stopped
	}},
	{"a message twice", 10, "reported again", func(j *Journal, worker, _ []*Run) {
		plantMessages(j, worker[0], false, false)
	}},
	{"a message without a recovery", settledRuleNumber, "works again", func(j *Journal, worker, _ []*Run) {
		plantMessages(j, worker[0], false)
	}},
	{"a recovery twice", 10, "follows no message", func(j *Journal, worker, _ []*Run) {
		plantMessages(j, worker[0], false, true, true)
	}},
	{"a problem without a call", 10, `never hears of ""`, func(j *Journal, worker, _ []*Run) {
		plantCalls(j, worker[0])
	}},
	{"a recovery without a call", 10, "never hears of the recovery", func(j *Journal, worker, _ []*Run) {
		plantCalls(j, worker[0], false)
	}},
	{"a call twice", 10, `hears of "" again`, func(j *Journal, worker, _ []*Run) {
		plantCalls(j, worker[0], false, false, true)
	}},
	{"a call for the recovery only", 10, "alone", func(j *Journal, worker, _ []*Run) {
		plantCalls(j, worker[0], true)
	}},
	{"a call without a problem", 10, "does not know", func(j *Journal, worker, _ []*Run) {
		plantCalls(j, worker[0], false, true)
		j.Messages = nil
	}},
	{"a false alarm", 10, "the work went on", func(j *Journal, worker, _ []*Run) {
		r := last(worker)
		m := alarm.Message{ID: r.ID, Kind: alarm.NoAnswer, Failure: highlander.Failure{Since: epoch.Add(r.From)}}
		j.Story.Program.Messages, j.Calls = true, []*Message{{Message: m, At: r.From + reportAfter, Process: r.Process}}
	}},
	{"a warning too early", 10, "has not lasted", func(j *Journal, worker, _ []*Run) {
		plantWarnings(j, worker[0], false)
	}},
	{"a warning twice", 10, `the warning "" again`, func(j *Journal, worker, _ []*Run) {
		plantWarnings(j, worker[0], false, false)
	}},
	{"the end of a warning alone", 10, "end of the warning", func(j *Journal, worker, _ []*Run) {
		plantWarnings(j, worker[0], true)
	}},
	{"a removed child that still runs", 12, "after its removal", func(j *Journal, worker, _ []*Run) {
		j.Story.Events = slices.Clone(j.Story.Events)
		j.Story.Events[len(j.Story.Events)-1].Action = SetAccount{}
		removed := *last(worker)
		removed.ID = accountWorker.ID
		j.Runs = append(j.Runs, &removed)
	}},
	{"a revision that is ready without a trial", 11, "has never worked", func(j *Journal, _, _ []*Run) {
		j.Story.Program.Workers = slices.Clone(j.Story.Program.Workers)
		j.Story.Program.Workers[0].Revisions = true
	}},
	{"a probe that passes in an outage", 13, "has never reached the server", func(j *Journal, _, _ []*Run) {
		j.Story.Cluster.Kind = Notifying
		started := last(j.Processes).From
		j.Outages = []*Outage{{Span: Span{started - second, started + second}}}
	}},
	{"a probe that never passes", 13, "has not passed its probe", func(j *Journal, _, _ []*Run) {
		j.Story.Cluster.Kind = Notifying
		last(j.Processes).ProbePassed = Never
	}},
	{"a failed check that status hides", 14, "a process is ineligible, but status shows", func(j *Journal, _, _ []*Run) {
		plantIneligibility(j)
	}},
	{"the advice to forget an id that is wanted", 14, "status advises", func(j *Journal, _, _ []*Run) {
		plantIneligibility(j)
	}},
	{"an ineligible process that takes the lease", 14, "but has taken the lease", func(j *Journal, _, _ []*Run) {
		plantIneligibility(j, highlander.ReasonIneligible)
	}},
}

// plantIneligibility makes all hosts ineligible for the worker. At the end, the worker has no holder, and
// its history has leases of the last process that have ended for the given reasons.
func plantIneligibility(j *Journal, reasons ...highlander.Reason) {
	j.Story.Program.Workers = slices.Clone(j.Story.Program.Workers)
	j.Story.Program.Workers[0].Ineligible = hosts

	status := highlander.IDStatus{ID: "worker"}
	for i, reason := range reasons {
		at := j.Quiet.To - time.Duration(i+1)*minute
		status.History = append(status.History, highlander.LeaseEnd{Node: last(j.Processes).Node, Reason: reason, Time: epoch.Add(at)})
	}
	j.Snapshots[len(j.Snapshots)-1].IDs = []highlander.IDStatus{status}
}

// plantDaemonInExpiry adds a daemon that is stopping for a shutdown when its lease is lost.
func plantDaemonInExpiry(j *Journal, r *Run) {
	j.Commands = append(j.Commands, &Command{Span: Span{r.To, r.To + 100*ms}, Verb: Expire, ID: r.ID})
	r.Daemon = Daemon{To: r.To + ms, Cause: highlander.ErrShutdown, LeaseLost: true}
}

// plantMessages adds messages about the id of a run, at its end.
func plantMessages(j *Journal, r *Run, isRecovery ...bool) {
	j.Story.Program.Messages = true
	for _, is := range isRecovery {
		j.Messages = append(j.Messages, &Message{ID: r.ID, IsRecovery: is, At: r.To, Process: r.Process})
	}
}

// plantCalls is plantMessages for --notify. The other flags get one message and its recovery.
func plantCalls(j *Journal, r *Run, isRecovery ...bool) {
	plantMessages(j, r, isRecovery...)
	j.Calls, j.Messages = j.Messages, nil
	plantMessages(j, r, false, true)
}

// plantWarnings is plantMessages for warnings.
func plantWarnings(j *Journal, r *Run, isRecovery ...bool) {
	plantMessages(j, r, isRecovery...)
	j.Warnings, j.Messages = j.Messages, nil
}

func plantSickness(j *Journal, host Host) {
	j.Sickness = &Sickness{Sicken{Host: host}, slices.Repeat([]Span{{j.Quiet.From, j.Quiet.From}}, 3)}
}

func preferring(host Host) Placement {
	return Placement{Priority: map[Host]int{host: 1}, Preempt: map[Host]time.Duration{host: second}}
}

// otherHost returns the host that does not have an id at the end of the sound story.
func otherHost(j *Journal, id string) Host {
	if last(j.RunsOf(id)).Process.Host == "b" {
		return "c"
	}
	return "b"
}

func TestRulesFindPlantedFaults(t *testing.T) {
	for _, fault := range plantedFaults {
		t.Run(fault.name, func(t *testing.T) {
			j := Play(t, sound)
			if violations := Check(j); len(violations) > 0 {
				t.Fatal(Report(j, violations))
			}

			fault.plant(j, j.RunsOf("worker"), j.RunsOf("job"))
			violations := Check(j)
			i := slices.IndexFunc(violations, func(v Violation) bool { return v.Rule == fault.rule && strings.Contains(v.Text, fault.text) })
			if i < 0 {
				t.Fatalf("rule %d does not report %q; the violations are %v", fault.rule, fault.text, violations)
			}
			if report := Report(j, violations[i:]); !strings.Contains(report, "Job{Child{ID:job") || !strings.Contains(report, " starts on ") {
				t.Errorf("the report lacks the program or the journal:\n%s", report)
			}

			kind := suite.Waits
			if fault.rule <= lastSafetyRule {
				kind = suite.Safety
			}
			suite.ExpectParts(t, kind, func(t testing.TB) { reportSeed(t, 1, violations[i:i+1]) })
		})
	}
}

func TestLeaseMayBeLostWhileADaemonStops(t *testing.T) {
	j := Play(t, sound)
	plantDaemonInExpiry(j, j.RunsOf("job")[0])
	if violations := Check(j); len(violations) > 0 {
		t.Fatal(Report(j, violations))
	}
}

func TestEveryRuleHasAPlantedFault(t *testing.T) {
	planted := map[int]bool{}
	for _, fault := range plantedFaults {
		planted[fault.rule] = true
	}
	for i, rule := range Rules {
		if !planted[i+1] {
			t.Errorf("no planted fault breaks the rule %q", rule.Name)
		}
	}
}

// plantWait adds a wait that has ended with the success of a run.
func plantWait(j *Journal, r *Run) *Wait {
	result := cron.Result{Tick: epoch.Add(r.Tick), Outcome: cron.Succeeded, Node: r.Process.Node}
	j.Waits = append(j.Waits, &Wait{Span: r.Span, ID: r.ID, Asked: Span{r.Tick, r.From}, Result: result})
	return last(j.Waits)
}
