package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"sync"
	"time"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/async"
)

// maxIdleGuards is how many guards wait for the next runs. Each is a process.
const maxIdleGuards = 4

// guardPool runs any number of commands at once, each under a guard of its own.
type guardPool struct {
	group  *guard.Group
	output *slog.Logger // nil: commands have highlander's standard streams
	idle   chan *pooledGuard
}

type pooledGuard struct {
	client *guard.Client
	output *jobOutput // nil if the pool has none
}

// startGuardPool starts one guard ahead of the first run. If it succeeds, call close after the last run.
func startGuardPool(opts guard.Options, output *slog.Logger) (*guardPool, error) {
	opts.Logger = quietLog // package cron logs the start and the end of a run
	group, err := guard.StartGroup(opts)
	if err != nil {
		return nil, err
	}
	p := &guardPool{group: group, output: output, idle: make(chan *pooledGuard, maxIdleGuards)}
	g, err := p.take()
	if err != nil {
		group.Close()
		return nil, err
	}
	p.put(g)
	return p, nil
}

// run runs the command of a job. Its results are those of guard.Client.Run.
func (p *guardPool) run(ctx context.Context, id string, command guard.Command, deadline func() time.Time) (guard.Exit, error) {
	g, err := p.take()
	if err != nil {
		return guard.Exit{}, err
	}
	if g.output == nil {
		defer p.put(g)
		return g.client.Run(ctx, command, deadline)
	}

	finish := g.output.forward(p.output.With("id", id))
	exit, err := g.client.Run(ctx, command, deadline)
	select {
	case <-finish():
		p.put(g)
	case <-time.After(async.FlushTime): // nobody reads the log, and the job must not wait for that
		g.close()
	}
	return exit, err
}

func (p *guardPool) take() (*pooledGuard, error) {
	select {
	case g := <-p.idle:
		return g, nil
	default:
	}

	if p.output == nil {
		client, err := p.group.Start(nil)
		return &pooledGuard{client: client}, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	client, err := p.group.Start(w)
	if err != nil {
		_ = r.Close()
		_ = w.Close()
		return nil, err
	}
	return &pooledGuard{client: client, output: &jobOutput{r: r, w: w}}, nil
}

func (p *guardPool) put(g *pooledGuard) {
	select {
	case p.idle <- g:
	default:
		g.close()
	}
}

func (p *guardPool) close() {
	for len(p.idle) > 0 {
		(<-p.idle).close()
	}
	p.group.Close()
}

func (g *pooledGuard) close() {
	g.client.Close()
	if g.output != nil {
		g.output.close()
	}
}

// maxOutputLine is the length at which a line of output is split.
const maxOutputLine = 16 << 10

// jobOutput is the pipe that takes the standard output and error of one run after another.
type jobOutput struct {
	r, w    *os.File
	copying sync.WaitGroup
}

// forward logs the output of one run, line by line. Call finish after the run: its channel is
// closed when all is logged.
func (o *jobOutput) forward(log *slog.Logger) (finish func() <-chan struct{}) {
	// The guard keeps the pipe open between runs, so a marker has to stand in for its end.
	marker := rand.Text()
	logged := make(chan struct{})
	o.copying.Go(func() {
		defer close(logged)
		lines := bufio.NewReaderSize(o.r, maxOutputLine)
		for {
			line, _, err := lines.ReadLine()
			if err != nil || string(line) == marker {
				return
			}
			if len(bytes.TrimSpace(line)) > 0 {
				log.Info("job output", "line", string(line))
			}
		}
	})

	return func() <-chan struct{} {
		o.copying.Go(func() { _, _ = o.w.WriteString("\n" + marker + "\n") })
		return logged
	}
}

// close does not wait for a log that is stuck, and lets the rest be logged if it goes on.
func (o *jobOutput) close() {
	go func() {
		o.copying.Wait()
		_ = o.r.Close()
		_ = o.w.Close()
	}()
}
