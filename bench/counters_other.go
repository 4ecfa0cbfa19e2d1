//go:build !linux

package main

import (
	"errors"
	"time"
)

func familyCPUTime(int) (time.Duration, error) { return 0, errors.ErrUnsupported }
func countSocketBytes() (socketBytes, error)   { return nil, errors.ErrUnsupported }
func childPIDs(int) []int                      { return nil }
