package story

import (
	"context"
	"slices"
	"time"

	"highlander"

	"highlander/cron"
	"highlander/internal/connect/servererr"
)

// Event is one thing that happens to the replicas.
type Event struct {
	After  time.Duration // since the end of the event before it
	Aim    Aim
	Action Action
}

// Aim delays an event until Offset after a tick of a schedule. The zero value does not.
type Aim struct{ Every, Offset time.Duration }

func (a Aim) delay(now time.Duration) time.Duration {
	if a.Every == 0 {
		return 0
	}
	return ((a.Offset-now)%a.Every + a.Every) % a.Every
}

// Action is what an event does. Actions name a replica by its position among those that exist.
type Action interface {
	// do returns when the action is over.
	do(w *world)
}

// Join adds a replica.
type Join Replica

func (a Join) do(w *world) { w.replicas = append(w.replicas, w.startReplica(Replica(a))) }

// Leave shuts a replica down for good.
type Leave struct{ Replica int }

func (a Leave) do(w *world) {
	w.replicas[a.Replica].stop()
	w.replicas = slices.Delete(w.replicas, a.Replica, a.Replica+1)
}

// Kill kills a replica.
type Kill struct {
	Replica      int
	RestartAfter time.Duration // never if zero
}

func (a Kill) do(w *world) {
	killed := w.replicas[a.Replica]
	killed.kill()
	w.replicas = slices.Delete(w.replicas, a.Replica, a.Replica+1)
	if a.RestartAfter > 0 {
		time.Sleep(a.RestartAfter)
		w.replicas = slices.Insert(w.replicas, a.Replica, w.startReplica(killed.Replica))
	}
}

// Deploy replaces replicas one by one, on their hosts. With an earlier version it is a rollback.
type Deploy struct {
	Version  Version
	Replicas int           // how many; it stalls after them
	Surge    bool          // the new replica starts before the old one stops
	MinReady time.Duration // how long each new replica runs before the deploy goes on
}

func (a Deploy) do(w *world) {
	for i := range a.Replicas {
		old := w.replicas[i]
		if !a.Surge {
			Leave{i}.do(w)
		}
		w.replicas = slices.Insert(w.replicas, i, w.startReplica(Replica{old.Host, a.Version}))
		time.Sleep(a.MinReady)
		if a.Surge {
			Leave{i + 1}.do(w)
		}
	}
}

// Hang keeps the server from answering.
type Hang struct{ For time.Duration }

func (a Hang) do(w *world) { w.suffer(nil, a.For, w.backend.(*server).Hang()) }

// Refuse has the server refuse all requests.
type Refuse struct{ For time.Duration }

func (a Refuse) do(w *world) { w.suffer(nil, a.For, w.backend.(*server).refuse()) }

// Block has the server answer reads, but not commit writes.
type Block struct {
	For   time.Duration
	Cause servererr.Cause // slow, full or locked
}

func (a Block) do(w *world) {
	w.record(func(j *Journal) {
		j.Outages = append(j.Outages, &Outage{Span: Span{now(), now() + a.For}, Cause: a.Cause})
	})
	defer w.backend.(*server).block(a.Cause)()
	time.Sleep(a.For)
}

// SwitchOver is like Refuse, but the nodes then find another server, which may have lost writes for all
// that they know. A restart of Redis looks the same.
type SwitchOver struct{ For time.Duration }

func (a SwitchOver) do(w *world) {
	s := w.backend.(*server)
	allow := s.refuse()
	s.switchOvers.Add(1)
	w.record(func(j *Journal) { j.SwitchOvers = append(j.SwitchOvers, Span{now(), now() + a.For}) })
	w.suffer(nil, a.For, allow)
}

// CutOff separates the process of a replica from the server.
type CutOff struct {
	Replica int
	For     time.Duration
	OneWay  bool // its requests arrive, but it gets no answers
}

func (a CutOff) do(w *world) {
	if p := w.replicas[a.Replica].current.Load(); p != nil {
		a.separate(w, p)
	}
}

func (a CutOff) separate(w *world, p *process) {
	p.goOffline(a.For)
	client := p.node.(*serverNode).client
	if !a.OneWay {
		defer client.CutSend()()
	}
	w.suffer(p.Process, a.For, client.CutReceive())
}

// suffer records an outage that has just begun, and ends it after d.
func (w *world) suffer(only *Process, d time.Duration, end func()) {
	w.record(func(j *Journal) { j.Outages = append(j.Outages, &Outage{Span: Span{now(), now() + d}, Only: only}) })
	time.Sleep(d)
	end()
}

// Unmount makes all eligibility checks fail on a host.
type Unmount struct {
	Host Host
	For  time.Duration
}

func (a Unmount) do(w *world) {
	w.record(func(j *Journal) { j.Unmounts = append(j.Unmounts, Unmounted{Span{now(), now() + a.For}, a.Host}) })
	time.Sleep(a.For)
}

// Verb is what a [Request] asks for.
type Verb string

// The verbs. All but Expire are commands of an operator.
const (
	Move    Verb = "move"
	Pause   Verb = "pause"
	Resume  Verb = "resume"
	Trigger Verb = "trigger"
	Reset   Verb = "reset"
	Expire  Verb = "expire" // the outage of highlandertest
)

// Request does something to one id.
type Request struct {
	Verb Verb
	ID   string
	To   Host // of a move; the next in line if empty

	For      time.Duration // of a pause; until a resume if zero
	PastTick bool          // a trigger is for a past tick: see [Journal.PastTicks]
}

func (a Request) do(w *world) {
	from, until := now(), endOfPause(a.For)
	err := w.operate(func(ctx context.Context, n highlander.Cluster) error {
		switch jobs := cron.NewClient(n); a.Verb {
		case Move:
			return n.Move(ctx, a.ID, string(a.To))
		case Pause:
			return pause(ctx, jobs, a.ID, until)
		case Resume:
			return jobs.Resume(ctx, a.ID)
		case Reset:
			return jobs.Reset(ctx, a.ID)
		case Trigger:
			return w.triggerAndWait(ctx, n, a)
		}
		return expire(ctx, w.backend.(*memory), a.ID)
	})
	w.record(func(j *Journal) {
		j.Commands = append(j.Commands, &Command{Span{from, now()}, a.Verb, a.ID, a.To, until, err})
	})
}

// endOfPause returns when a pause of a length ends if it is requested now, or zero if it has no length.
func endOfPause(length time.Duration) time.Duration {
	if length == 0 {
		return 0
	}
	return (now() + length).Truncate(time.Millisecond)
}

func pause(ctx context.Context, jobs *cron.Client, id string, until time.Duration) error {
	if until == 0 {
		return jobs.Pause(ctx, id)
	}
	return jobs.PauseUntil(ctx, id, epoch.Add(until))
}

// expire lets the lease of an id run out, and returns when it has ended.
func expire(ctx context.Context, m *memory, id string) error {
	old, err := m.console.Lookup(ctx, id)
	if err != nil {
		return err
	}
	m.Expire(id)
	for holder := old; holder.Token == old.Token && err == nil; holder, err = m.console.Lookup(ctx, id) {
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}
