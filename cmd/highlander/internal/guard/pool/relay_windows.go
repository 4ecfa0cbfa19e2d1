package pool

import (
	"context"
	"errors"
	"io"
	"os"

	"highlander/cmd/highlander/internal/guard"
)

// Relay does not work yet on Windows. This file only lets its callers compile.
type Relay struct{}

func StartRelay(_, _ *os.File) (*Relay, error)         { return nil, errors.ErrUnsupported }
func (*Relay) Attach(opts guard.Options) guard.Options { return opts }
func (*Relay) Environ() []string                       { return nil }
func (*Relay) BeginRun()                               {}
func (*Relay) Tail() string                            { return "" }
func (*Relay) Resize()                                 {}
func (*Relay) Close(context.Context) bool              { return true }

// Capture does not work yet on Windows either.
type Capture struct{}

func StartCapture() (*Capture, error)                    { return nil, errors.ErrUnsupported }
func (*Capture) Attach(opts guard.Options) guard.Options { return opts }
func (*Capture) BeginRun()                               {}
func (*Capture) Tail() string                            { return "" }
func (*Capture) Close()                                  {}

type source struct {
	read *os.File
	tail io.Writer
}

func (*source) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }
func (*source) readAhead(bool)           {}
