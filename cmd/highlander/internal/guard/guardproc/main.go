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

// Hidden first arguments that make the highlander binary act as a helper process.
const (
	// GuardMode runs a guard, the process that starts commands and kills them if highlander dies.
	GuardMode = "__guard"

	// SessionMode is the second argument, after GuardMode, of a guard with a [Session]. Such a guard
	// needs the packages that connect to servers. So it does not run in this package's init function,
	// but lets all packages initialize, and main then calls [Serve].
	SessionMode = "session"

	// ExecMode runs a helper for socket activation, which sets LISTEN_PID and then replaces itself with
	// the command. The path and the arguments of the command follow.
	ExecMode = "__exec"
)

// The file descriptors that a guard inherits from highlander, besides the standard streams.
const (
	fdOrders  = 3 // a socket with orders; end of file means that highlander has died
	fdReports = 4 // a pipe for reports; end of file tells highlander that the guard has died

	// fdPort is the node's listening socket, or the pipe of a group (see Session.AfterGroup). The guard
	// keeps it open until all its commands have ended, which delays the take-over by other nodes. If
	// the node has neither, it is a duplicate of fdOrders.
	fdPort = 5

	fdInherited = 6 // the first of the consecutive descriptors that are passed on to commands
)

// CheckInterval is how often highlander checks whether a deadline has moved. It is also how often the
// guard polls for conditions that cause no event, such as processes that remain after SIGKILL.
const CheckInterval = 100 * time.Millisecond

func init() {
	isGuardWithoutSession := slices.Equal(os.Args[min(1, len(os.Args)):], []string{GuardMode})
	if !isGuardWithoutSession && !HasSession() {
		return
	}

	_ = os.WriteFile("/proc/self/comm", []byte("hl-guard"), 0) // the process name that ps and top show
	// The kernel sends a child its parent-death signal when the thread that forked it exits, not when
	// the process exits. So lock the goroutine that forks commands to the main thread. See
	// golang/go#27505.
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

// Environ returns the environment for a guard process: highlander's own, plus the name of its working
// directory and settings for the Go runtime.
//
// Starting a command occupies one of the GOMAXPROCS processors until the program is loaded, which can
// take arbitrarily long. A garbage collection that began meanwhile would stop all goroutines for that
// long, including the goroutine that enforces deadlines. So a guard has a second processor, automatic
// collection is off, and the guard calls runtime.GC itself while no command is starting. More than two
// processors would only cost memory.
func Environ(workDir string) []string {
	return append(os.Environ(), "PWD="+workDir, "GOMAXPROCS=2", "GOGC=off", "GOMEMLIMIT=off")
}

// WorkDir returns, in a guard, the path of highlander's working directory. Unlike [os.Getwd], it returns the
// same path even after a deploy has made that path point to another directory.
func WorkDir() string { return os.Getenv("PWD") }

// Self returns the path of this binary. On Linux it stays valid when the file is replaced.
func Self() string {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe"
	}
	path, _ := os.Executable() // on an error the path is "", and starting it fails with a suitable error
	return path
}

// Serve is the main function of a guard. It runs commands until highlander has died and all their
// processes have ended. It then returns the server session that the caller must end. Call it on the
// main goroutine.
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
		_, _ = io.Copy(io.Discard, port) // blocks until highlander and all other guards have closed the pipe
	}
	_ = port.Close() // the other nodes of an embedded cluster now see that this node has ended
	for _, stream := range []*os.File{os.Stdin, os.Stdout, os.Stderr} {
		_ = stream.Close() // a reader of highlander's output may be waiting for the end of file
	}
	for i := range g.inherited {
		_ = syscall.Close(fdInherited + i)
	}
	return g.session
}

// watchReadable puts fd into non-blocking mode, and returns a channel that is signaled whenever new
// data or the end of file arrives on fd. The watch lasts until the process exits.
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
		// notify never reports that it is done, so Read returns only if the Go runtime cannot wait for
		// the descriptor. This loop then falls back to polling.
		for file.Read(notify) != nil {
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return readable
}

// ignoreSignals keeps the guard alive when a signal is sent to all processes of a service. Other
// signals need no handling here, because the Go runtime already discards them, except for faults such
// as SIGSEGV.
func ignoreSignals() {
	// Catch and discard the signals instead of calling signal.Ignore, because commands would inherit an
	// ignored signal. A signal that is already ignored, such as SIGHUP under nohup, stays ignored, so
	// that commands do inherit that.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE, syscall.SIGTSTP} {
		if !signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}
