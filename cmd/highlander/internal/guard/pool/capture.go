//go:build unix

package pool

import (
	"io"
	"os"
	"sync"

	"highlander/cmd/highlander/internal/guard"
)

// Capture keeps the last bytes of the output of a command that runs repeatedly under one guard, such
// as a health check. It reads its pipe as a [Relay] does, but discards the output instead of copying
// it to highlander's streams. Standard output and standard error share the pipe.
type Capture struct {
	source  *source
	tail    streamTail
	reading sync.WaitGroup
}

// StartCapture opens the pipe and starts to read it. If it succeeds, call [Capture.Close].
func StartCapture() (*Capture, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	c := &Capture{tail: streamTail{verbatim: true}}
	c.source = &source{read: read, write: write, tail: &c.tail}
	c.reading.Go(func() { _, _ = io.Copy(io.Discard, c.source) }) // returns when Close closes the pipe
	return c, nil
}

// Attach returns opts, changed so that the guard's commands write to the capture's pipe.
func (c *Capture) Attach(opts guard.Options) guard.Options {
	opts.Output = c.source.write
	return opts
}

// BeginRun discards the output of earlier runs, so that [Capture.Tail] returns only new output.
func (c *Capture) BeginRun() {
	c.source.readAhead(false)
	c.tail.reset()
}

// Tail returns the last 4 KiB that were written to the pipe since BeginRun, unchanged. It does not block.
func (c *Capture) Tail() string {
	c.source.readAhead(false)
	return c.tail.String()
}

// Close closes the pipe, and so stops capturing. Call it after the command's last run.
func (c *Capture) Close() {
	c.source.close()
	c.reading.Wait()
}
