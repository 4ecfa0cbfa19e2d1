package story

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/test/suite"
)

// accountPollInterval is how often a replica looks whether the account exists.
const accountPollInterval = 2 * second

// The children of an [Account].
var (
	accountWorker = Worker{ID: "account-worker", StopTime: 20 * ms, Backoff: 30 * second}
	accountJob    = Job{ID: "account-job", Every: 15 * second, Takes: 500 * ms}
)

// Account is a worker and a job that each replica adds to a supervisor while the account exists.
type Account struct {
	Together bool // the replicas notice a change at the same instant
	JobFails bool // every run of the job fails
}

// SetAccount creates or deletes the account. It does not exist at first.
type SetAccount struct{ Exists bool }

func (a SetAccount) do(w *world) {
	w.hasAccount.Store(a.Exists)
	time.Sleep(accountPollInterval + ms)
}

// followAccount returns a service that adds and removes the children of the account.
func (p *process) followAccount(a Account, exists *atomic.Bool) highlander.ServiceFunc {
	const name = "account"
	accounts := highlander.Supervise(highlander.OneForOne)
	job := accountJob
	if a.JobFails {
		job.Fault = Fault{Symptom: Fails, After: job.Takes}
	}
	nextPoll := func() time.Duration {
		if a.Together {
			return accountPollInterval - now()%accountPollInterval
		}
		return accountPollInterval
	}
	follow := highlander.ServiceFunc(func(ctx context.Context) (err error) {
		for added := false; err == nil && ctx.Err() == nil; retry.Sleep(ctx, nextPoll()) {
			if exists.Load() == added {
				continue
			}
			if added = !added; added {
				children := highlander.Supervise(highlander.OneForOne, p.wrapWorker(accountWorker), p.wrapJob(job))
				err = accounts.Add(highlander.Child{Name: name, Service: children})
			} else {
				err = accounts.Remove(ctx, name)
			}
		}
		return err
	})

	app := highlander.Supervise(highlander.OneForOne, accounts, follow)
	app.Logger, app.MaxRestarts = suite.Logger(), -1
	return func(ctx context.Context) error { return cmp.Or(app.Serve(ctx), highlander.ErrShutdown) }
}

// addAccount has an account come and go between the events of a story.
func (d dice) addAccount(s *Story) {
	s.Program.Account = &Account{Together: d.chance(50), JobFails: d.chance(30)}
	at := 0
	for i := range oneOf(d, 1, 2, 2, 3, 3, 4) {
		s.Events = slices.Insert(s.Events, at, Event{After: d.between(2*second, 40*second), Action: SetAccount{i%2 == 0}})
		at += 1 + d.IntN(len(s.Events)-at)
	}
}
