package endpoint

import (
	"context"
	"fmt"
	"reflect"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"highlander/internal/hooks"
)

// This file has the rules by which holders share a slice. Every write is conditional on the version
// that was read, so a request that is delayed cannot undo a later one.

// writeAttempts is how often a write is tried in a row while others change the slice.
const writeAttempts = 3

// update reads a slice, and writes what change returns unless that is nil.
func (p *Publisher) update(ctx context.Context, name string, change func(stored endpointSlice) *endpointSlice) (written bool, err error) {
	for range writeAttempts {
		var stored endpointSlice
		if stored, err = p.api.getSlice(ctx, name); err != nil {
			return false, err
		}
		next := change(stored)
		if next == nil {
			return false, nil
		}
		if err = p.api.putSlice(ctx, *next); !isOutdated(err) {
			break
		}
	}
	return err == nil, err
}

// publish makes a slice what the holder wants it to be, unless a later holder has it.
func (p *Publisher) publish(t *term, wanted endpointSlice) error {
	var problem error
	written, err := p.update(t.ctx, wanted.Name, func(stored endpointSlice) *endpointSlice {
		problem = nil
		if !hooks.IsHeld(t.lease) { // after the read: whoever wrote that version came before this lease
			problem = errLeaseEnded
			return nil
		}

		token := t.lease.Token()
		if stored.holder() != t.node && stored.token() >= token && !p.isAbandoned(stored) {
			problem = fmt.Errorf("%s has it with the token %d, and this node has %d; it is taken over if that node is silent for %v",
				stored.holder(), stored.token(), token, p.challengeTime)
			return p.challenge(stored, t.node)
		}

		p.published[wanted.Name] = t.node // even if the answer to the write is lost
		if next := wanted.replacing(stored, t.node, token); !reflect.DeepEqual(next, stored) {
			return &next
		}
		return nil
	})

	switch {
	case err != nil:
		delete(p.challenged, wanted.Name) // the other holder may be unable to answer
		return err
	case written && problem == nil && t.healthy:
		p.log.Info("published this pod's address", "address", wanted.Endpoints[0].Addresses[0], "token", t.lease.Token())
	}
	return problem
}

// sighting is when a version of a slice was first read.
type sighting struct {
	version string
	at      time.Time
}

// challenge returns the slice with a mark and the same address, or nil if it has the mark.
//
// A higher token need not be that of a later holder: it may be left from another cluster, or from an
// embedded one whose clock was ahead. A holder that is alive removes the mark when it next repairs its
// slice, so a mark that stays shows that there is none.
func (p *Publisher) challenge(stored endpointSlice, node string) *endpointSlice {
	if stored.Annotations[challengerNote] == "" {
		meta.SetMetaDataAnnotation(&stored.ObjectMeta, challengerNote, node)
		return &stored
	}

	if p.challenged[stored.Name].version != stored.ResourceVersion {
		p.challenged[stored.Name] = sighting{version: stored.ResourceVersion, at: time.Now()}
	}
	return nil
}

// isAbandoned reports whether the holder of a slice has left a challenge unanswered. Only time in
// which this node could read the slice counts: a failed request or a new term restarts the wait.
func (p *Publisher) isAbandoned(stored endpointSlice) bool {
	seen, ok := p.challenged[stored.Name]
	return ok && seen.version == stored.ResourceVersion && time.Since(seen.at) >= p.challengeTime
}

// withdraw removes the address from a slice that this node has published, unless another node has
// written it since.
func (p *Publisher) withdraw(ctx context.Context, name string) error {
	written, err := p.update(ctx, name, func(stored endpointSlice) *endpointSlice {
		if stored.holder() != p.published[name] || len(stored.Endpoints) == 0 {
			return nil
		}
		stored.Endpoints = nil
		return &stored
	})
	if err != nil {
		return err
	}

	if written {
		p.log.Info("withdrew this pod's address")
	}
	delete(p.published, name)
	return nil
}

// checkRights tries all requests that a holder makes for a slice, without effect.
func (p *Publisher) checkRights(ctx context.Context, wanted endpointSlice) error {
	if _, err := p.api.getSlice(ctx, wanted.Name); err != nil {
		return err
	}

	trial := client{Server: p.api.Server, dryRun: true}
	for _, version := range []string{"", "1"} { // a creation and an update
		wanted.ResourceVersion = version
		if err := trial.putSlice(ctx, wanted); err != nil && !isOutdated(err) {
			return err
		}
	}
	return nil
}
