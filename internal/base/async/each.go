package async

import (
	"context"
	"sync"
)

// Each calls f for each item, with at most limit calls at once, and returns their errors in the order of the items.
// Once ctx has ended, the remaining items get its cause without a call.
func Each[T any](ctx context.Context, items []T, limit int, f func(T) error) []error {
	errs, slots := make([]error, len(items)), make(chan struct{}, limit)
	var calls sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			if errs[i] = context.Cause(ctx); errs[i] == nil {
				errs[i] = f(item)
			}
		})
	}
	calls.Wait()
	return errs
}
