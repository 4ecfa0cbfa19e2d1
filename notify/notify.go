// Package notify tells people when the work of a program fails, and when it has recovered. It sends the messages of
// the highlander command's flag --notify, by calling a function:
//
//	app := highlander.Supervise(highlander.OneForOne, mailer, report, notify.New(cluster, postToChat))
//
// Serve it on every replica, and one of them sends each message: when a problem begins, once a day while it lasts, and
// when it is over. A problem is a singleton in a crash loop, a run that has failed after its retries, or anything else
// that "highlander status" has shown as an error for 30 seconds, or as a warning for ten minutes. Ids that fail
// together share a message. docs/reference/messages.md has the rules.
//
// The messages cover the singletons and jobs of this program, and the warnings about hosts and the cluster. Executables
// that are built from one module count as one program, so give them the same function. Other programs and commands in
// the cluster send their own messages.
package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime/debug"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
)

// Message says that a problem has begun, still lasts, or is over. All messages about one error have the same ID,
// Problem and Failure.Since. Its texts have no passwords of URLs or connection strings, and their control characters,
// except the line break, are escaped.
type Message struct {
	// Text is the whole message, for people. It may have several lines.
	Text string

	// ID is the singleton or job, or the first of several that share the message. For a cluster that does not answer,
	// it is the program's module. For a warning without an id, it is the hosts, or "cluster".
	ID string

	// Problem is the kind of problem as "highlander status" names it, such as "crash loop" or "last run failed".
	Problem string

	Recovered bool // the problem is over
	Warning   bool // the problem is a warning, and not an error

	// Failure has the details, such as the node and the error. Fields that do not apply are zero.
	Failure highlander.Failure
}

// Service sends the messages of a program. Create it with [New].
type Service struct {
	// Logger gets a line for each call of the function; slog.Default if nil. Set it before Serve is called.
	Logger *slog.Logger

	cluster highlander.Cluster
	send    func(context.Context, Message) error
	marker  //nolint:unused // supervisors find it with hooks.IsNotifier
}

// marker is an alias, so that the embedded field is not exported.
type marker = hooks.Notifier //nolint:unused // Service embeds it

// New returns a service that calls send for each message. It starts nothing and never fails: if an argument is nil,
// Serve returns the error.
//
// No work waits for send. If send returns an error, panics or takes 20 seconds, it is called again with growing
// pauses, and "highlander status" warns after three failures. Its context ends after those 20 seconds, but not at a
// shutdown. send may be called concurrently.
func New(c highlander.Cluster, send func(context.Context, Message) error) *Service {
	return &Service{cluster: c, send: send}
}

// String returns the name of the service for logs, as supervisors show it.
func (s *Service) String() string { return "notify" }

// Serve sends messages until ctx ends. It then sends the messages that are due, for up to 20 seconds, and returns nil.
// A [highlander.Supervisor] stops it after its other children. Elsewhere, end ctx after the singletons and jobs have
// returned, or a run that the shutdown interrupts is reported only by another replica, or after the next start.
//
// Serve returns an error if the cluster is closed, or if its node already serves a Service.
func (s *Service) Serve(ctx context.Context) error {
	if s.cluster == nil || s.send == nil {
		return errors.New("notify: the cluster or the function is nil; New needs both")
	}
	log := async.Logger(cmp.Or(s.Logger, slog.Default()))
	defer async.Flush(log, async.FlushTime)

	// A shutdown does not interrupt a call, because nobody would know whether its message had been delivered.
	sending, stopSending := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stopSending(nil)
	to := alarm.Receivers{Done: sending.Done(), Notify: func(m alarm.Message) error { return s.deliver(sending, log, m) }}

	watcher := alarm.NewWatcher(s.cluster, alarm.OfGo(s.cluster), to)
	stopListening, ok := hooks.OnAlarm(hooks.NodeOf(s.cluster), func(ctx context.Context, id string, f highlander.Failure, isFinal bool) {
		watcher.NoteSent(alarm.OfFailure(ctx, id, f, isFinal))
	})
	if !ok {
		return errors.New("notify: this node already serves a Service; one is allowed, whose function may send to several receivers")
	}
	defer stopListening()

	var watching sync.WaitGroup
	watching.Go(func() { watcher.Run(ctx) })
	watching.Go(func() { alarm.WatchCluster(ctx, s.cluster, to) })
	defer context.AfterFunc(ctx, func() {
		select {
		case <-time.After(hooks.NotifyTimeout):
			stopSending(errTimeout)
		case <-sending.Done():
		}
	})()
	watching.Wait()

	if ctx.Err() == nil {
		return fmt.Errorf("notify: %w", highlander.ErrClosed)
	}
	return nil
}

var errTimeout = fmt.Errorf("the function has not returned within %v: %w", hooks.NotifyTimeout, context.DeadlineExceeded)

// deliver calls the function for m, and logs the result.
func (s *Service) deliver(ctx context.Context, log *slog.Logger, m alarm.Message) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	m = m.Escaped()
	err := s.call(ctx, Message{Text: m.Text, ID: m.ID, Problem: string(m.Kind), Recovered: m.IsRecovery, Warning: m.IsWarning, Failure: m.Failure})

	attrs := []any{"id", m.ID, "problem", m.Kind, "recovered", m.IsRecovery}
	if err == nil {
		log.Info("message sent", attrs...)
		return nil
	}
	if panicked, ok := errors.AsType[*highlander.PanicError](err); ok {
		attrs = append(attrs, "stack", string(panicked.Stack))
	}
	log.Error("cannot send a message", append(attrs, "error", withoutURL(err))...)
	return err
}

// call calls the function in a goroutine, which it abandons if the function ignores the end of its context.
func (s *Service) call(ctx context.Context, m Message) error {
	ctx, cancel := context.WithTimeoutCause(ctx, hooks.NotifyTimeout, errTimeout)
	defer cancel()

	result := make(chan error, 1)
	go func() {
		err := errors.New("the function called runtime.Goexit, as t.FailNow does")
		defer func() {
			if value := recover(); value != nil {
				err = &highlander.PanicError{Value: value, Stack: debug.Stack()}
			}
			result <- safeerr.Of(err)
		}()
		err = s.send(ctx, m)
	}()

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// urlPath matches a URL of HTTP, and captures it up to its host.
var urlPath = regexp.MustCompile(`(https?://[^/?\s"]*)[/?][^\s"]*`)

// withoutURL returns the text of err without the paths and queries of URLs. The errors of net/http quote the URL, and
// the path of a webhook is its secret.
func withoutURL(err error) string {
	return urlPath.ReplaceAllString(safeerr.HidePasswords(err.Error()), "$1/...")
}
