// Command node is a program that uses Highlander as a library. The tests build it against the last
// release and this checkout, and it records the fixtures, so it may use only API that all of them have.
//
//	node URL ID MODE [ARGUMENT]
//
// It reports what it does on standard output, in lines that begin with a keyword.
package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/redis"
)

// modes return what the node serves.
var modes = map[string]func(c highlander.Cluster, id, argument string) highlander.Service{
	"checkpoint": func(c highlander.Cluster, id, data string) highlander.Service {
		return highlander.Wrap(c, highlander.ChildSpec{ID: id, Service: checkpointChild(data)})
	},
	"job": func(c highlander.Cluster, id, _ string) highlander.Service {
		return everySecond(c, id, reportTick)
	},
	"job-checkpoint": func(c highlander.Cluster, id, data string) highlander.Service {
		return everySecond(c, id, func(ctx context.Context) error { return replaceCheckpoint(ctx, data) })
	},
}

func main() {
	url, id, mode, argument := os.Args[1], os.Args[2], os.Args[3], strings.Join(os.Args[4:], " ")
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	c, err := open(ctx, url)
	if err != nil {
		log.Fatal(err)
	}
	err = modes[mode](c, id, argument).Serve(ctx)
	if closeErr := c.Close(); closeErr != nil || !errors.Is(err, highlander.ErrShutdown) {
		log.Fatal(errors.Join(err, closeErr))
	}
}

type cluster interface {
	highlander.Cluster
	Close() error
}

func open(ctx context.Context, url string) (cluster, error) {
	if strings.HasPrefix(url, "redis:") {
		return redis.Open(url)
	}
	config, err := gossip.ParseURL(url)
	if err != nil {
		return nil, err
	}
	return gossip.Join(ctx, config)
}

// checkpointChild replaces the checkpoint with its own data, in hexadecimal, and waits.
type checkpointChild string

func (data checkpointChild) Serve(ctx context.Context) error {
	if err := replaceCheckpoint(ctx, string(data)); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// replaceCheckpoint reports "loaded HEX", saves the given data, and reports "saved HEX".
func replaceCheckpoint(ctx context.Context, hexData string) error {
	lease, _ := highlander.FromContext(ctx)
	loaded, err := lease.Load(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("loaded %x\n", loaded)

	data, err := hex.DecodeString(hexData)
	if err != nil {
		return err
	}
	if err := lease.Save(ctx, data); err != nil {
		return err
	}
	fmt.Printf("saved %x\n", data)
	return nil
}

// everySecond returns a job with a tick at each full second, in a zone that is not the default.
func everySecond(c highlander.Cluster, id string, run func(context.Context) error) *cron.Scheduler {
	return cron.Wrap(c, cron.Job{ID: id, Schedule: "@every 1s", Zone: time.FixedZone("Test", 3600), Run: run})
}

var hasRun atomic.Bool

// reportTick reports "tick TIME". The first run of each process fails, so that results differ.
func reportTick(ctx context.Context) error {
	fmt.Println("tick", cron.TickOf(ctx).UTC().Format(time.RFC3339Nano))
	if !hasRun.Swap(true) {
		return errors.New("the first run fails")
	}
	return nil
}
