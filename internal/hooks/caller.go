package hooks

import (
	"reflect"
	"runtime"
)

// RunKey is the key under which the context of a job's run contains itself.
type RunKey struct{}

// CallChild calls f, which serves a child or runs a job, so that [IsChildGoroutine] is true within it.
func CallChild(f func() error) error { return f() }

// IsChildGoroutine reports whether the calling goroutine is within [CallChild]. A context cannot tell that,
// because the child passes it on to the goroutines that it starts.
func IsChildGoroutine() bool {
	stack := make([]uintptr, 64)
	for runtime.Callers(0, stack) == len(stack) {
		stack = make([]uintptr, 2*len(stack))
	}

	marker := runtime.FuncForPC(reflect.ValueOf(CallChild).Pointer()).Name()
	for frames := runtime.CallersFrames(stack); ; {
		if frame, more := frames.Next(); frame.Function == marker || !more {
			return frame.Function == marker
		}
	}
}
