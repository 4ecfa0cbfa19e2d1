package guard

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"highlander/store"
)

// Client does not work yet on Windows. This file only lets its callers compile.
type Client struct{}

// Main does nothing, because no guard process is ever started on Windows.
func Main(func(url string) (store.Store, error)) {}

// Start returns [errors.ErrUnsupported], because there is no guard for Windows yet.
func Start(Options) (*Client, error) { return nil, errors.ErrUnsupported }

func (*Client) Signal(syscall.Signal) {}
func (*Client) Close()                {}
func (*Client) Run(context.Context, Command, func() time.Time) (Exit, error) {
	return Exit{}, errors.ErrUnsupported
}

// Group does not work yet on Windows.
type Group struct{}

func StartGroup(Options) (*Group, error)               { return nil, errors.ErrUnsupported }
func (*Group) Run(context.Context, Task) (Exit, error) { return Exit{}, errors.ErrUnsupported }
func (*Group) Close()                                  {}

func ClaimInherited() map[int]*os.File              { return nil }
func Forwarded(bool) []os.Signal                    { return nil }
func ParseStopSignal(string) (syscall.Signal, bool) { return 0, false }
func ReapOrphans(context.Context)                   {}

// Input does nothing on Windows.
type Input struct{}

func NewInput(map[int]*os.File) *Input { return nil }
func (*Input) Prepare()                {}
func (*Input) Consumed() string        { return "" }
func (*Input) Close()                  {}
