package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/safeerr"
)

// commandCheck runs a check command under a guard of its own. So nothing that a check forks
// outlives the check, its time-out or highlander.
type commandCheck struct {
	command guard.Command
	standby highlander.LeaseInfo
	guard   *guard.Client
	output  *checkOutput
	busy    chan struct{} // has an element during a run; one that timed out may still be ending
}

func startCommandCheck(args []string, dir string, standby highlander.LeaseInfo) (*commandCheck, error) {
	output, err := newCheckOutput()
	if err != nil {
		return nil, err
	}
	client, err := guard.Start(guard.Options{Logger: slog.New(slog.DiscardHandler), Output: output.w})
	if err != nil {
		output.close()
		return nil, err
	}
	return &commandCheck{
		command: guard.Command{Path: args[0], Args: args, Dir: dir},
		standby: standby,
		guard:   client,
		output:  output,
		busy:    make(chan struct{}, 1),
	}, nil
}

// run runs the check once. ctx must have a deadline, at which the guard kills the check even
// if highlander is frozen.
func (c *commandCheck) run(ctx context.Context) error {
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	lease, held := highlander.FromContext(ctx)
	if !held {
		lease = c.standby
	}

	exit, said, err := c.runWith(ctx, leaseEnviron(lease))
	switch {
	case err != nil:
		return err
	case exit.Code == 0:
		return nil
	case said == "":
		return fmt.Errorf("the check exited with code %d", exit.Code)
	}
	return fmt.Errorf("the check exited with code %d: %s", exit.Code, said)
}

// runWith runs the command in an environment, and returns its exit and the last line of its output.
// Calls must not overlap.
func (c *commandCheck) runWith(ctx context.Context, env []string) (exit guard.Exit, said string, err error) {
	command := c.command
	command.Env = env
	deadline, _ := ctx.Deadline()

	lastLine := c.output.capture()
	exit, err = c.guard.Run(ctx, command, func() time.Time { return deadline })
	said = lastLine()
	wasStopped := err == nil && exit.Code != 0 && ctx.Err() != nil
	if wasStopped || errors.Is(err, guard.ErrDeadline) {
		<-ctx.Done() // which is due, too, and whose cause names the time-out
		err = context.Cause(ctx)
	}
	return exit, said, err
}

func (c *commandCheck) close() {
	c.guard.Close()
	c.output.close()
}

const (
	// maxCheckOutput is how much of the end of a check's output is read. It exceeds maxCheckLine,
	// because a URL's secrets are recognized by what precedes them.
	maxCheckOutput = 4096
	maxCheckLine   = 256
)

// checkOutput is the pipe that takes the standard output and error of one check after another.
type checkOutput struct{ r, w *os.File }

func newCheckOutput() (*checkOutput, error) {
	r, w, err := os.Pipe()
	return &checkOutput{r: r, w: w}, err
}

// capture reads the output of one run. Call the result after the run: it returns the last line.
func (o *checkOutput) capture() (lastLine func() string) {
	// The guard keeps the pipe open between runs, so a marker has to stand in for its end.
	marker := []byte(rand.Text())
	captured := make(chan []byte, 1)
	go func() {
		var tail []byte
		chunk := make([]byte, 4096)
		for {
			n, err := o.r.Read(chunk)
			output, _, ended := bytes.Cut(append(tail, chunk[:n]...), marker)
			tail = output[max(0, len(output)-maxCheckOutput):]
			if ended || err != nil {
				captured <- tail
				return
			}
		}
	}()

	return func() string {
		_, _ = o.w.Write(marker) // fails only after close, which ends the reading, too
		text := strings.TrimSpace(strings.ToValidUTF8(string(<-captured), ""))
		return cli.OneLine(safeerr.Tail(safeerr.ForStorage(text), 1, maxCheckLine))
	}
}

func (o *checkOutput) close() {
	_ = o.r.Close()
	_ = o.w.Close()
}
