package docker

import (
	"errors"
	"slices"
	"strings"
	"time"

	"highlander/internal/test/suite"
)

// maxDeployGap is how long a rolling deploy may interrupt the worker, or delay a tick.
const maxDeployGap = 2 * time.Second

var shortGap = suite.Rule{Kind: suite.Waits, Name: "a rolling deploy leaves no long gap"}

// gaps says how long an event has interrupted the worker, and delayed the ticks.
type gaps struct{ worker, ticks time.Duration }

// observe runs an event, waits for the recovery, and checks that no work has run twice.
func (p *project) observe(name string, event func()) gaps {
	p.t.Helper()
	from := len(p.ledger())
	p.settle()
	event()
	p.settle()

	all := p.ledger()
	if suite.Report(p.t, "", slices.Concat(all.secondChildren(), all.repeatedTicks())...) {
		p.t.Fatalf("work ran twice in %s", name)
	}
	g := gaps{worker: all[from:].of(worker).longestGap(), ticks: all[from:].of(fastJob).longestGap() - time.Second}
	p.t.Logf("%s: the worker was down for %v, and the ticks for %v; %d ticks so far", name, g.worker, g.ticks, len(all.of(fastJob)))
	return g
}

// checkRollingDeploy deploys while a long job runs. It calls deploy with all hosts, and puts the job's host
// first.
func (p *project) checkRollingDeploy(deploy func(hosts []host)) {
	g := p.observe("a rolling deploy", func() {
		from := len(p.ledger())
		p.hosts[0].run(highlander("cron trigger shop/long"))
		first := p.host(p.awaitEntry(from, "long-start", anyEntry).host)
		deploy(slices.Concat([]host{first}, slices.DeleteFunc(slices.Clone(p.hosts), func(h host) bool { return h == first })))

		if len(p.ledger()[from:].of("long-end")) != 1 {
			p.t.Error("the deploy did not let the long job finish")
		}
	})
	if max(g.worker, g.ticks) > maxDeployGap {
		suite.Report(p.t, "", shortGap.Violationf("the gaps are %v and %v, want at most %v", g.worker, g.ticks, maxDeployGap))
	}
}

// checkRecordsSurviveRestart pauses a job, lets a tick of another job run, and then cuts the power of all
// hosts. If the records were lost, the paused job would resume, and the tick would run again unless the next
// tick were already due.
func (p *project) checkRecordsSurviveRestart() {
	const pausedJob = "shop/paused"
	var from int
	p.observe("a restart of all hosts", func() {
		p.hosts[0].run(highlander("cron pause " + pausedJob))
		p.next("shop/report")
		control(p.t, "off", p.hosts...)
		from = len(p.ledger())
		control(p.t, "boot", p.hosts...)

		for range 5 { // wait several ticks, because the other jobs may start later than fastJob
			p.next(fastJob)
		}
	})

	if runs := p.ledger()[from:].of(pausedJob); len(runs) > 0 {
		p.t.Errorf("the paused job ran %d times after the restart", len(runs))
	}
	if list := p.hosts[0].run(highlander("cron list --json " + pausedJob)); !strings.Contains(list, `"paused":true`) {
		p.t.Errorf("cron list does not show the pause:\n%s", list)
	}
}

// checkKills kills the container of each holder. It does not use "docker kill", which disables the restart policy.
func (p *project) checkKills() {
	for _, service := range services {
		p.observe("a kill of "+service.name, func() {
			h, old := p.host(p.next(service.kind).host), p.settle()
			h.run("kill -KILL $(docker inspect --format '{{.State.Pid}}' " + container(service.name) + ")")
			p.awaitRestart(h, old)
		})
	}
}

// checkNetsplits cuts off the host of each holder until another host has taken over.
func (p *project) checkNetsplits() {
	for _, service := range services {
		p.observe("a netsplit of "+service.name, func() {
			holder := p.host(p.next(service.kind).host)
			control(p.t, "cut", holder)
			for range 3 { // a child that still ran on the holder's host would write meanwhile
				p.awaitEntry(len(p.ledger()), service.kind, func(e entry) bool { return e.host != holder.name })
			}
			control(p.t, "heal", holder)
		})
	}
}

// checkLedgerSeesDoubleWork checks that the ledger detects work that runs twice. It starts a second copy of
// each service in a separate cluster, so that both copies run at once. It must be the last check, because the
// violations stay in the ledger.
func (p *project) checkLedgerSeesDoubleWork() {
	run := "docker run --detach --env HIGHLANDER_CLUSTER=gossip:// --volume " + p.ledgerFile +
		`:/ledger --volume "$PWD/cron:/etc/shop" registry.example/app:1`
	p.hosts[0].run(run + "\n" + run + " highlander cron --id shop --file /etc/shop/crontab")
	await(p.t, func() error {
		if l := p.ledger(); len(l.secondChildren()) == 0 || len(l.repeatedTicks()) == 0 {
			return errors.New("the ledger does not show both a second child and a repeated tick")
		}
		return nil
	})
}
