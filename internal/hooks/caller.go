package hooks

import (
	"reflect"
	"runtime"
)

// RunKey is a context key. Its value is the context of the job's run, which can thus be retrieved from any
// context derived from it.
type RunKey struct{}

// CallChild calls f, which serves a child or runs a job. Its stack frame is the marker that [IsChildGoroutine]
// looks for.
func CallChild(f func() error) error { return f() }

// IsChildGoroutine reports whether [CallChild] is on the stack of the calling goroutine. A context value could
// not identify that goroutine, because a child passes its context on to the goroutines that it starts.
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
