package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/fleet"
)

var crowdSize = flag.Int("crowd", 300, "how many `replicas` crowd-deploy, crowd-restart and crowd-fail-over have")

// crowdRows returns the rows on crowds that each server has.
func crowdRows() []measurement {
	deploy := onOwnServer("crowd-deploy", fmt.Sprintf("a rolling deploy of %d replicas", *crowdSize), establishedCrowd(*crowdSize).figure((*crowdTrial).deploy))
	rows := append(idleCrowdRows("crowd", "idle replicas", libraryCrowd), deploy)
	return append(rows, besideThree("crowd-restart", "a restart of the server", (*crowdTrial).restart)...)
}

func failOverRows() []measurement {
	return besideThree("crowd-fail-over", "a restart on a new timeline", (*crowdTrial).failOver)
}

func lockCrowdRows() []measurement {
	return idleCrowdRows("lock-crowd", "idle replicas that try an advisory lock each 300 ms", peerCrowd(pollLock))
}

func clientGoCrowdRows() []measurement {
	return idleCrowdRows("client-go-crowd", "idle replicas with `leaderelection`", peerCrowd(elect))
}

func idleCrowdRows(series, what string, plan func(size int) crowdPlan) []measurement {
	idle := func(size int) figure { return plan(size).figure((*crowdTrial).idle) }
	return lastOnRequest(sizedRows(series, what, idle, 30, 100, 300, 1000))
}

// holderCrowdRows returns the rows for crowds in which no node can rest.
func holderCrowdRows() []measurement {
	own := func(size int) figure { return peerCrowd(holdOwnID)(size).figure((*crowdTrial).allHold) }
	spread := func(size int) figure { return peerCrowd(spreadOver(size))(size).figure((*crowdTrial).allHold) }
	return append(lastOnRequest(sizedRows("crowd-holders", "idle replicas with an id each", own, 100, 300)),
		lastOnRequest(sizedRows("crowd-spread", "idle replicas that spread as many ids", spread, 100, 300))...)
}

func embeddedCrowdRows() []measurement { return sizedRows("crowd", "nodes", manyNodes, 100, 300) }

// sizedRows returns a row for each size of a crowd.
func sizedRows(series, what string, of func(size int) figure, sizes ...int) (rows []measurement) {
	for _, size := range sizes {
		row := onOwnServer(fmt.Sprint(series, "-", size), fmt.Sprint(size, " ", what), of(size))
		row.series = series
		rows = append(rows, row)
	}
	return rows
}

// lastOnRequest leaves out the last row by default, as it is too large for a small machine.
func lastOnRequest(rows []measurement) []measurement {
	rows[len(rows)-1].onRequest = true
	return rows
}

// besideThree returns the rows for an event that happens to three replicas, and to a crowd.
func besideThree(name, event string, do func(*crowdTrial) (string, error)) (rows []measurement) {
	for _, size := range []int{3, *crowdSize} {
		rows = append(rows, onOwnServer(name, fmt.Sprintf("%s, with %d replicas", event, size), establishedCrowd(size).figure(do)))
	}
	return rows
}

// peerCrowd returns the plans for crowds of a peer.
func peerCrowd(compete fleet.Peer) func(size int) crowdPlan {
	return func(size int) crowdPlan { return crowdPlan{size: size, compete: compete, second: time.Second} }
}

// libraryCrowd returns the plan for a crowd of highlander.
func libraryCrowd(size int) crowdPlan {
	plan := peerCrowd(library)(size)
	plan.rests = size > 12
	return plan
}

// establishedCrowd is libraryCrowd for a row that does not measure the start. A large crowd starts
// gradually, so that its logins do not overload the server before the event.
func establishedCrowd(size int) crowdPlan {
	plan := libraryCrowd(size)
	plan.gradual = size > 30
	return plan
}

// spreadOver returns a peer that competes for n ids with WithSpread.
func spreadOver(n int) fleet.Peer {
	ids := newIDs(n)
	return func(ctx context.Context, url, _ string, child highlander.ServiceFunc) error {
		return serveAll(ctx, url, child, ids, highlander.WithSpread())
	}
}

// holdOwnID is a peer that competes for an id that no other replica wants.
func holdOwnID(ctx context.Context, url, _ string, child highlander.ServiceFunc) error {
	return serveAll(ctx, url, child, newIDs(1))
}
