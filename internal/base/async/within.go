package async

import "time"

// Within returns the result of call, unless it takes longer than limit. It is for a call that nothing can interrupt,
// as on a file system that hangs. Such a call is left running, and its result goes to discard, if it ever has one.
func Within[T any](limit time.Duration, call func() T, discard func(T)) (result T, isInTime bool) {
	results, abandoned := make(chan T), make(chan struct{})
	go func() {
		result := call()
		select {
		case results <- result:
		case <-abandoned:
			discard(result)
		}
	}()
	select {
	case result = <-results:
		return result, true
	case <-time.After(limit):
		close(abandoned)
		return result, false
	}
}
