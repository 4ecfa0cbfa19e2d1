//go:build linux

package lab

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/test/suite"
)

var restartsFlag = flag.Int("restarts", 0, "how many rolling restarts TestCronRollingRestarts makes on each cluster; -labs shares them")

// A tick a second, through faults of all kinds: none starts twice, and all are accounted for.
func TestCronFaults(t *testing.T) {
	onCronClusters(t, serverTTL, *faultsFlag, 4, func(t *testing.T, cfg Config, faults int) cron.Counts {
		j := startCronLab(t, cfg, time.Second)
		for _, burst := range NewPlan(cfg.Seed, faults, possible(cfg, Kinds)).Bursts {
			must(t, j.runner.burst(t.Context(), burst))
			j.awaitRuns(2)
		}
		return j.finish()
	})
}

func TestCronRollingRestarts(t *testing.T) {
	period := time.Second
	if *restartsFlag == 0 { // other tests may stall the machine for a second
		period = 3 * time.Second
	}
	onCronClusters(t, 30*time.Second, *restartsFlag, 2, func(t *testing.T, cfg Config, restarts int) cron.Counts {
		j, random := startCronLab(t, cfg, period), rand.New(rand.NewPCG(cfg.Seed, 4))
		for range restarts {
			for _, n := range j.Nodes {
				must(t, pause(t.Context(), time.Duration(random.Int64N(int64(time.Second)))))
				j.restart(n)
			}
		}
		j.awaitRuns(1)

		counts := j.finish()
		stalled := *restartsFlag == 0 && len(j.record(nil).Stalls) > 0
		if counts.Interrupted > 0 || counts.Missed > 0 && !stalled {
			suite.Report(t, "", RuleNoneMissed.Violationf("%d ticks were missed and %d interrupted", counts.Missed, counts.Interrupted))
		}
		return counts
	})
}

// onCronClusters deals the faults or restarts that a flag asks for, or else a few, out to labs
// that run side by side, on PostgreSQL, on etcd, and in an embedded cluster with a quorum and state
// folders.
func onCronClusters(t *testing.T, ttl time.Duration, asked, few int, run func(t *testing.T, cfg Config, count int) cron.Counts) {
	total, labs := asked, max(*labsFlag, 1)
	if asked == 0 {
		total, labs = few, 1
	}
	t.Parallel()

	for name, config := range map[string]func(*testing.T) Config{
		"postgres": func(t *testing.T) Config { return Config{Nodes: 3, TTL: ttl, Server: PostgreSQL(postgres(t))} },
		"etcd":     func(t *testing.T) Config { return Config{Nodes: 3, TTL: ttl, Server: etcdCluster(t)} },
		"embedded": func(*testing.T) Config { return Config{Nodes: 3, Quorum: 2, State: true} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "etcd" && asked == 0 {
				suite.NeedSoak(t)
			}
			needLab(t)
			cfg := config(t)
			results := make([]cron.Counts, labs)
			t.Cleanup(func() { t.Logf("%d in %d labs: %s", total, labs, sumCounts(results)) })
			for i := range results {
				t.Run(strconv.Itoa(i), func(t *testing.T) {
					t.Parallel()
					cfg := cfg
					cfg.Seed = *seedFlag + uint64(i)
					results[i] = run(t, cfg, (total+i)/labs)
				})
			}
		})
	}
}

func sumCounts(all []cron.Counts) string {
	var sum cron.Counts
	for _, c := range all {
		sum.Succeeded += c.Succeeded
		sum.Interrupted += c.Interrupted
		sum.Missed += c.Missed
		sum.Skipped += c.Skipped
	}
	return fmt.Sprintf("%d ticks: %d succeeded, %d interrupted, %d missed, %d skipped", sum.Ticks(), sum.Succeeded, sum.Interrupted, sum.Missed, sum.Skipped)
}

// cronLab is a lab whose nodes serve one job.
type cronLab struct {
	*Lab
	t        *testing.T
	id       string // of the job
	operator *Node  // on whose host commands run
	runner   *runner
	period   time.Duration
}

// cronJob writes down its start and its end. $0 is the file. While $0.hold exists, it does not end,
// and shows that with $0.held.
const cronJob = `echo "start $HIGHLANDER_TICK $HIGHLANDER_NODE $HIGHLANDER_TOKEN" >>"$0"
sleep 0.3
while [ -e "$0.hold" ]; do : >"$0.held"; sleep 0.1; done
echo "end $HIGHLANDER_TICK - 0" >>"$0"`

func startCronLab(t *testing.T, cfg Config, period time.Duration) *cronLab {
	cfg.Shutdown = time.Second
	l := newLab(t, cfg)
	j := &cronLab{Lab: l, t: t, id: "lab", operator: l.Nodes[0], period: period}

	var faults strings.Builder // the runner has a lock
	t.Cleanup(func() {
		suite.Report(t, "", checkStarts(j.runs())...) // also if a wait has ended the test early
		if t.Failed() {
			t.Logf("-seed %d:\n%s", cfg.Seed, faults.String())
		}
	})
	j.runner = l.newRunner(cfg.Seed, func(format string, args ...any) { fmt.Fprintf(&faults, format+"\n", args...) })

	must(t, l.startServer(within(t)))
	for _, n := range l.Nodes {
		url := l.clusterURL(n)
		if len(l.Servers) == 0 && cfg.Quorum == 0 {
			url += "&quorum=0"
		}
		n.Args = []string{"cron", "--id", j.id, "--schedule", "@every " + period.String(), "--cluster", url,
			"--shutdown", cfg.Shutdown.String(), "--", "sh", "-c", cronJob, l.path("runs")}
		must(t, n.Start(Child{}))
	}
	for _, n := range l.Nodes {
		j.awaitUp(n, 0)
	}
	j.awaitRuns(1)
	return j
}

// runLine is a line that the job has written.
type runLine struct {
	event, tick, node string
	token             uint64
}

func (j *cronLab) runs() (lines []runLine) {
	text, _ := os.ReadFile(j.path("runs")) // the first run creates it
	for line := range strings.Lines(string(text[:bytes.LastIndexByte(text, '\n')+1])) {
		var l runLine
		_, err := fmt.Sscan(line, &l.event, &l.tick, &l.node, &l.token)
		must(j.t, err)
		lines = append(lines, l)
	}
	return lines
}

// awaitRuns waits until more runs have started. Faults then prefer the node of the last one.
func (j *cronLab) awaitRuns(count int) {
	last := j.nextRuns(count)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.running = []Line{{Node: last.node}}
}

// nextRuns waits until more runs have started, and returns the last start.
func (j *cronLab) nextRuns(count int) runLine {
	before := len(j.runs())
	var starts []runLine
	poll(j.t, "runs", func() bool {
		starts = nil
		for _, line := range j.runs()[before:] {
			if line.event == "start" {
				starts = append(starts, line)
			}
		}
		return len(starts) >= count
	})
	return starts[len(starts)-1]
}

func (j *cronLab) awaitUp(n *Node, logSize int64) {
	poll(j.t, n.Name+" to start", func() bool { return bytes.Contains(n.since("log", logSize), []byte("waiting for the lease")) })
}

func (j *cronLab) restart(n *Node) {
	must(j.t, n.Terminate())
	must(j.t, n.awaitEnd(j.t.Context()))
	size := n.size("log")
	must(j.t, n.Start(Child{}))
	j.awaitUp(n, size)
}

// finish stops all nodes, and compares what the job has written with what is recorded of it.
func (j *cronLab) finish() cron.Counts {
	var status cron.Status
	isEmbedded := len(j.Servers) == 0
	if isEmbedded { // no node will be left to ask
		status = j.pauseJob()
	}

	j.mu.Lock()
	j.running = nil
	j.mu.Unlock()
	record, err := j.Finish(within(j.t))
	must(j.t, err)
	if len(record.Left) > 0 {
		suite.Report(j.t, "", RuleLeft.Violationf("%q", record.Left))
	}

	if !isEmbedded {
		status = j.status()
	}
	suite.Report(j.t, "", checkStatus(j.runs(), status, j.period)...)
	return status.Counts
}

// operate runs a subcommand of highlander cron for the job until it succeeds, and returns its output.
func (j *cronLab) operate(subcommand string, flags ...string) []byte {
	return j.operator.operate(j.t, append([]string{"cron", subcommand, j.id}, flags...)...)
}

func (j *cronLab) status() cron.Status {
	var list struct{ Jobs []cron.Status }
	must(j.t, json.Unmarshal(j.operate("list", "--json"), &list))
	return list.Jobs[0]
}

// pauseJob pauses the job, and returns its status when its last run has ended.
func (j *cronLab) pauseJob() (status cron.Status) {
	j.operate("pause")
	poll(j.t, "the end of the last run", func() bool {
		status = j.status()
		return status.Paused && status.Running == nil
	})
	return status
}

// checkStarts returns the ticks that have started twice, or with a falling token.
func checkStarts(lines []runLine) (violations []suite.Violation) {
	started := map[string]runLine{}
	var last runLine
	for _, line := range lines {
		if line.event != "start" {
			continue
		}
		if other, twice := started[line.tick]; twice {
			violations = append(violations, RuleTickOnce.Violationf("tick %s started twice: on %s and on %s", line.tick, other.node, line.node))
		}
		if line.token < last.token {
			violations = append(violations, RuleTokens.Violationf("tick %s has the token %d after %d", line.tick, line.token, last.token))
		}
		started[line.tick], last = line, line
	}
	return violations
}

// checkStatus compares the runs of a job with its final status. If that has a Since, every later tick
// must be counted.
func checkStatus(lines []runLine, status cron.Status, period time.Duration) (violations []suite.Violation) {
	report := func(rule suite.Rule, format string, args ...any) {
		violations = append(violations, rule.Violationf(format, args...))
	}
	started := map[string]bool{}
	var ended int64
	for _, line := range lines {
		if line.event == "end" {
			ended++
			continue
		}
		if line.tick > status.Last.Format(time.RFC3339) {
			report(RuleTickSaved, "tick %s started, but the last one recorded is %v", line.tick, status.Last)
		}
		started[line.tick] = true
	}

	c := status.Counts
	if status.Running != nil { // the next holder would record that
		c.Interrupted++
	}
	seconds := int64(period.Seconds())
	if ticks := status.Last.Unix()/seconds - status.Since.Unix()/seconds; !status.Since.IsZero() && c.Ticks() != ticks {
		report(RuleCounts, "%d ticks have passed, but %d are recorded: %+v", ticks, c.Ticks(), c)
	}
	if ended < c.Succeeded || int64(len(started)) > c.Succeeded+c.Interrupted || c.Failed > 0 {
		report(RuleCounts, "%d ticks started and %d ended, which does not fit %+v", len(started), ended, c)
	}
	return violations
}

func TestCronCheckerFindsEachViolation(t *testing.T) {
	const first, second = "1970-01-01T00:00:01Z", "1970-01-01T00:00:02Z"
	start := func(tick string, token uint64) runLine { return runLine{event: "start", tick: tick, token: token} }
	for want, c := range map[string]struct {
		lines  []runLine
		counts cron.Counts
	}{
		"started twice":      {[]runLine{start(first, 1), start(first, 2)}, cron.Counts{Interrupted: 2}},
		"has the token":      {[]runLine{start(first, 2), start(second, 1)}, cron.Counts{Interrupted: 2}},
		"last one recorded":  {[]runLine{start("1970-01-01T00:00:03Z", 1)}, cron.Counts{Interrupted: 2}},
		"but 1 are recorded": {nil, cron.Counts{Missed: 1}},
		"1 ticks started":    {[]runLine{start(first, 1)}, cron.Counts{Missed: 2}},
		"0 ended":            {[]runLine{start(first, 1)}, cron.Counts{Missed: 1, Succeeded: 1}},
	} {
		status := cron.Status{Since: time.Unix(0, 0), Last: time.Unix(2, 0).UTC(), Counts: c.counts}
		got := append(checkStarts(c.lines), checkStatus(c.lines, status, time.Second)...)
		if len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("violations %q, want one with %q", got, want)
		}
	}
}
