package node

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestConcurrentChecksShareOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		check := shared(func(context.Context) error {
			runs++
			time.Sleep(time.Second)
			return fs.ErrNotExist
		})
		for range 2 {
			var jobs sync.WaitGroup
			for range 25 {
				jobs.Go(func() {
					if err := check(t.Context()); !errors.Is(err, fs.ErrNotExist) {
						t.Errorf("the result is %v", err)
					}
				})
			}
			jobs.Wait()
		}
		if runs != 2 {
			t.Errorf("the check ran %d times in two rounds", runs)
		}
	})
}
