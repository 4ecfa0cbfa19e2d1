package story

import (
	"math/rand/v2"
	"time"

	"highlander/internal/base/retry"
)

// Sicken gives a host a bad link until the end of the story. Later events do not wait for it. The link
// alternates between down and up, and goes down first. In a cluster on a server, only the host's first process
// is affected, so the story must not replace that process.
type Sicken struct {
	Host     Host
	Link     LinkFault
	Down, Up time.Duration
	Uneven   bool // the link stays up for a random time, from half of Up to twice Up
	Times    int  // how often the link goes down before the host recovers; without a limit if zero
}

// LinkFault is what a bad link does.
type LinkFault string

// The faults of a link. An embedded cluster supports only Flaps and Lossy.
const (
	Flaps      LinkFault = "flaps"
	Lossy      LinkFault = "lossy"       // it flaps, and also stalls for moments while it is up
	NoAnswers  LinkFault = "no answers"  // while it is down, requests still arrive
	NoRequests LinkFault = "no requests" // while it is down, answers and notifications still arrive
)

func (a Sicken) do(w *world) {
	cut := a.cutter(w)
	w.record(func(j *Journal) { j.Sickness = &Sickness{Sicken: a} })
	w.running.Go(func() {
		for n := 1; w.ctx.Err() == nil && (a.Times == 0 || n <= a.Times); n++ {
			w.record(func(j *Journal) { j.Sickness.Cuts = append(j.Sickness.Cuts, Span{now(), now() + a.Down}) })
			restore := cut()
			retry.Sleep(w.ctx, a.Down)
			restore()
			a.stayUp(w, cut)
		}
	})
}

func (a Sicken) stayUp(w *world, cut func() (restore func())) {
	until := now() + a.Up
	if a.Uneven {
		until = now() + a.Up/2 + rand.N(a.Up*3/2)
	}
	for a.Link == Lossy && until-now() > 2*second && retry.Sleep(w.ctx, 500*ms+rand.N(second)) {
		restore := cut()
		time.Sleep(rand.N(400 * ms))
		restore()
	}
	retry.Sleep(w.ctx, until-now())
}

// cutter returns the function that takes the link down.
func (a Sicken) cutter(w *world) func() (restore func()) {
	if e, ok := w.backend.(*embedded); ok {
		return func() func() {
			e.setIsolated(a.Host.machine(), true)
			return func() { e.setIsolated(a.Host.machine(), false) }
		}
	}

	client := w.replicas[w.replicasOn(a.Host)[0]].current.Load().node.(*serverNode).client
	switch a.Link {
	case NoAnswers:
		return client.CutReceive
	case NoRequests:
		return client.CutSend
	}
	return func() func() {
		resumeSend, resumeReceive := client.CutSend(), client.CutReceive()
		return func() {
			resumeReceive()
			resumeSend()
		}
	}
}
