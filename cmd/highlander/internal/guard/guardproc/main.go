//go:build unix

package guardproc

import (
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"
)

// The arguments that make the highlander binary something else.
const (
	GuardMode = "__guard" // a guard

	// SessionMode follows GuardMode for a guard with a [Session]. It needs the stores, so it
	// lets all packages initialize, and main calls [Serve].
	SessionMode = "session"

	// ExecMode is a process that replaces itself with the command. The path and the arguments
	// of the command follow.
	ExecMode = "__exec"
)

// The descriptors that a guard is given, beyond the standard ones.
const (
	fdOrders    = 3 // messages from highlander; ends when highlander is gone
	fdReports   = 4 // messages to highlander; ends when the guard is gone
	fdPort      = 5 // stays open until all commands are gone; may be a duplicate of fdOrders
	fdInherited = 6 // the first descriptor that commands inherit; the others follow
)

// CheckInterval is how often highlander checks whether a deadline has moved, and how often the
// guard checks what no event tells it, such as whether it has to repeat a kill.
const CheckInterval = 100 * time.Millisecond

func init() {
	isGuardWithoutSession := slices.Equal(os.Args[min(1, len(os.Args)):], []string{GuardMode})
	if !isGuardWithoutSession && !HasSession() {
		return
	}

	_ = os.WriteFile("/proc/self/comm", []byte("hl-guard"), 0) // for ps
	// The kernel sends the parent-death signal when the thread that forked ends, not
	// the process: keep main on the main thread. See golang/go#27505.
	runtime.LockOSThread()
	if isGuardWithoutSession {
		Serve()
		os.Exit(0)
	}
}

// HasSession reports whether this process was started as a guard with a [Session].
func HasSession() bool {
	return len(os.Args) == 3 && os.Args[1] == GuardMode && os.Args[2] == SessionMode
}

// Environ returns the environment of a guard.
//
// A fork occupies one of Go's processors until the program is loaded, and a garbage collection that
// began meanwhile would stop all goroutines for that long. So a guard has a second processor, and
// collects its garbage itself, between starts. More processors would only cost memory.
func Environ() []string { return append(os.Environ(), "GOMAXPROCS=2", "GOGC=off", "GOMEMLIMIT=off") }

// Self returns the path of this binary. On Linux it stays valid when the file is replaced.
func Self() string {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe"
	}
	path, _ := os.Executable() // starting "" fails with a suitable error
	return path
}

// Serve runs commands until highlander has died and nothing of them is left. It returns the
// session that is to be ended then. Call it on the main goroutine.
func Serve() Session {
	for fd := fdOrders; fd < fdInherited; fd++ {
		syscall.CloseOnExec(fd)
	}
	ignoreSignals()
	unblockSignals()
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	tracker, bootTimer := newTracker()
	_ = syscall.SetNonblock(fdReports, true)

	launches, launched := make(chan *launch, 1), make(chan launchResult, 1)
	g := &guard{
		orders:    orderSocket{fd: fdOrders},
		reports:   reportPipe{fd: fdReports},
		launches:  launches,
		tracker:   tracker,
		bootTimer: bootTimer,
		pollTimer: time.NewTimer(CheckInterval),
	}
	g.reports.add(Message{Kind: MsgReady})
	go func() {
		defer close(launches)
		g.serve(watchReadable(fdOrders), children, launched)
	}()
	for l := range launches {
		launched <- l.start()
	}

	port := os.NewFile(fdPort, "port")
	if g.session.AfterGroup {
		_, _ = io.Copy(io.Discard, port) // until highlander and all other guards have closed the pipe
	}
	_ = port.Close() // an embedded cluster now sees that this node has ended
	for _, stream := range []*os.File{os.Stdin, os.Stdout, os.Stderr} {
		_ = stream.Close() // a reader of the output may wait for its end
	}
	for i := range g.inherited {
		_ = syscall.Close(fdInherited + i)
	}
	return g.session
}

// watchReadable makes a descriptor non-blocking. For the rest of the process's life, the channel
// receives a value when new data or the end has arrived.
func watchReadable(fd int) <-chan struct{} {
	_ = syscall.SetNonblock(fd, true)
	file, _ := os.NewFile(uintptr(fd), "watched").SyscallConn() // it fails only for a nil file
	readable := make(chan struct{}, 1)
	notify := func(uintptr) (done bool) {
		select {
		case readable <- struct{}{}:
		default:
		}
		return false
	}
	go func() {
		for file.Read(notify) != nil { // it returns only if the runtime cannot wait for the descriptor
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return readable
}

// ignoreSignals keeps the guard alive when a signal is sent to all processes of a service. The
// Go runtime already drops the signals that are not listed here, apart from faults.
func ignoreSignals() {
	// Caught and dropped, not ignored: the command would inherit that. Signals that nohup has
	// set to ignored stay ignored, as the command expects.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE, syscall.SIGTSTP} {
		if !signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}
