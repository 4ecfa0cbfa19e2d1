//go:build !linux

package lifefile

import (
	"context"
	"errors"
	"time"
)

// File is always nil on this system.
type File struct{}

// Neighbour is always nil on this system.
type Neighbour struct{}

func Create(string) (*File, error)                  { return nil, errors.ErrUnsupported }
func Of(string) *File                               { return nil }
func (*File) AddCommand() (string, error)           { return "", nil }
func (*File) Close()                                {}
func (*File) Leave(time.Time)                       {}
func Find(string) *Neighbour                        { return nil }
func (*Neighbour) AwaitDeath(context.Context) error { return errors.ErrUnsupported }
func (*Neighbour) HasStopped() bool                 { return false }
func (*Neighbour) EndedAt() time.Time               { return time.Time{} }
func HasCommands(string) bool                       { return false }
func Discard(string) bool                           { return false }
func Sweep()                                        {}
