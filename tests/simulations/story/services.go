package story

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/test/suite"
)

var (
	errFault   = errors.New("the child is faulty")
	errNoMount = errors.New("the host lacks a mount")
)

// services wraps the children of a program as its main function would, and returns them by id.
func (p *process) services(program Program) map[string]highlander.Service {
	services := map[string]highlander.Service{}
	for _, w := range program.Workers {
		services[w.ID] = p.wrapWorker(w)
	}
	for _, j := range program.Jobs {
		services[j.ID] = p.wrapJob(j)
	}
	if program.Crontab != nil {
		p.crontab = p.wrapCrontab(*program.Crontab)
		services[crontabName] = highlander.ServiceFunc(func(ctx context.Context) error {
			return cmp.Or(p.crontab.Serve(ctx), highlander.ErrShutdown)
		})
	}
	if program.Set != nil {
		services[crontabName] = p.wrapSet(*program.Set)
	}
	return services
}

func (p *process) wrapWorker(w Worker) highlander.Service {
	var current atomic.Pointer[Run]
	serve := func(ctx context.Context) error {
		run := p.beginRun(ctx, w.ID)
		current.Store(run)
		symptom := w.Fault.on(p.Replica)
		if w.FaultEnds > 0 && run.From > p.From+w.FaultEnds || w.IsMended && p.isQuiet.Load() {
			symptom = Healthy
		}
		switch symptom {
		case Fails:
			return p.work(ctx, w.Child, run, w.Fault.After, errFault)
		case Exits:
			return p.work(ctx, w.Child, run, w.Fault.After, nil)
		}
		return p.work(ctx, w.Child, run, Never, nil)
	}

	opts := append(p.options(w.Child), highlander.WithBackoff(w.Backoff))
	if w.Revisions {
		p.trial = p.newTrial(w)
		serve = p.underTrial(serve)
		opts = append(opts, highlander.WithEligibility(p.trial.Eligibility(highlander.Eligibility{})))
	}
	if w.Health != nil {
		health := *w.Health
		health.Check = func(ctx context.Context) error { return p.checkHealth(ctx, w.Fault, current.Load()) }
		if w.Revisions {
			health = p.trial.Health(health)
		}
		opts = append(opts, highlander.WithHealthCheck(health))
	}
	return highlander.Wrap(p.node, highlander.ChildSpec{
		ID:          w.ID,
		Service:     supervise(w, highlander.ServiceFunc(serve)),
		Restart:     w.Restart,
		Shutdown:    w.Shutdown,
		MaxRestarts: w.MaxRestarts,
	}, opts...)
}

// supervise puts the service of a worker into its tree, if it has one.
func supervise(w Worker, service highlander.Service) highlander.Service {
	sibling := highlander.ServiceFunc(func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
	backoff := w.TreeBackoff
	for _, strategy := range w.Tree {
		service = highlander.Supervise(strategy, highlander.Child{Service: service, Shutdown: w.Shutdown, Backoff: backoff}, sibling)
		backoff = 0
	}
	return service
}

func (p *process) checkHealth(ctx context.Context, fault Fault, run *Run) error {
	symptom := fault.on(p.Replica)
	if symptom != FailsCheck && symptom != Hangs || now() < run.From+fault.After {
		p.record(func(*Journal) { run.LastPassed = now() })
		return nil
	}

	if symptom == Hangs {
		<-ctx.Done()
	}
	if ctx.Err() != context.Canceled { // a check that was cancelled has no result
		p.record(func(*Journal) { run.CheckFailed = true })
	}
	return errFault
}

// output returns what the run of a job prints.
func (r *Run) output() string { return fmt.Sprint("this is run ", r.Number) }

// runJob does the work of a run that has begun.
func (p *process) runJob(ctx context.Context, j Job, run *Run) error {
	cronline.ShowOutput(ctx, run.output)
	takes, result := j.Takes, error(nil)
	switch j.Fault.on(p.Replica) {
	case Fails:
		takes, result = j.Fault.After, errFault
	case Hangs:
		takes = Never
	}
	err := p.work(ctx, j.Child, run, takes, result)
	if ctx.Err() == nil && run.Number%3 == 0 {
		p.runDaemon(cronline.Detach(ctx, err), run)
	}
	return err
}

// runDaemon is the daemon that a run has left behind. It takes a moment to stop.
func (p *process) runDaemon(ctx context.Context, run *Run) {
	<-ctx.Done()
	time.Sleep(time.Millisecond)
	lease, _ := highlander.FromContext(ctx)
	lost := isClosed(lease.Done())
	p.record(func(*Journal) { run.Daemon = Daemon{To: now(), Cause: context.Cause(ctx), LeaseLost: lost} })
}

func (p *process) wrapJob(j Job) highlander.Service {
	return cron.Wrap(p.node, p.cronJob(j), p.options(j.Child)...)
}

func (p *process) cronJob(j Job) cron.Job {
	work := func(ctx context.Context) error { return p.runJob(ctx, j, p.beginRun(ctx, j.ID)) }

	return cron.Job{
		ID:         j.ID,
		Schedule:   fmt.Sprintf("@every %ds", j.Every/time.Second),
		Run:        work,
		MaxLate:    j.MaxLate,
		Timeout:    j.Timeout,
		Drain:      j.Drain,
		Shutdown:   j.Shutdown,
		Retries:    j.Retries,
		RetryDelay: j.RetryDelay,
		Rerun:      j.Rerun,
		Logger:     suite.Logger(),
		OnResult: func(r cron.Result) {
			r.Err = nil // the rules compare results, and each has an error value of its own
			p.record(func(journal *Journal) { journal.Heard = append(journal.Heard, &Heard{r, now()}) })
		},
	}
}

func (p *process) options(c Child) []highlander.Option {
	opts := []highlander.Option{highlander.WithLogger(suite.Logger())}
	if c.Placement.Newest {
		opts = append(opts, highlander.WithPriorityNewest())
	}
	if c.Placement.Priority != nil {
		opts = append(opts, highlander.WithPriority(c.Placement.Priority[p.Host]))
	}
	if after := c.Placement.Preempt[p.Host]; after > 0 {
		opts = append(opts, highlander.WithPreempt(after))
	}
	if c.Placement.Spread {
		opts = append(opts, highlander.WithSpread())
	}

	if c.checksEligibility() {
		check := func(context.Context) error { return p.checkEligibility(c) }
		opts = append(opts, highlander.WithEligibility(highlander.Eligibility{Check: check}))
	}
	return opts
}

func (p *process) checkEligibility(c Child) error {
	eligible := c.isEligible(p.Replica)
	p.record(func(j *Journal) { eligible = eligible && !j.isUnmounted(p.Host, Span{now(), now()}) })
	if !eligible {
		return errNoMount
	}
	return nil
}
