//go:build linux

package pool

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/test/suite"
)

func startRelay(t *testing.T, stdout, stderr *os.File) *Relay {
	t.Helper()
	r, err := StartRelay(stdout, stderr)
	suite.Must(t, err)
	t.Cleanup(func() { r.Close(t.Context()) })
	return r
}

func write(t *testing.T, file *os.File, text string) {
	t.Helper()
	_, err := file.WriteString(text)
	suite.Must(t, err)
}

func mustRead(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
		t.Fatalf("read %.100q and the error %v, want %.100q", got, err, want)
	}
}

func TestRelayPassesOnEachByteAtOnce(t *testing.T) {
	t.Parallel()
	stdout, stderr := newStream(t), newStream(t)
	r := startRelay(t, stdout.w, stderr.w)
	for _, text := range []string{"no newline", "\r\n\x00\xff\n\n", strings.Repeat("x", 3*maxAtomicWrite)} {
		write(t, r.stdout, text)
		mustRead(t, stdout.reader, text)
	}
	write(t, r.stderr, "<3>error")
	mustRead(t, stderr.reader, "<3>error")
}

func TestRelayKeepsTheOrderOfStreamsThatLeadToOnePlace(t *testing.T) {
	t.Parallel()
	both := newStream(t)
	r := startRelay(t, both.w, both.w)
	for range 100 {
		write(t, r.stdout, "out\n")
		write(t, r.stderr, "err\n")
	}
	mustRead(t, both.reader, strings.Repeat("out\nerr\n", 100))
}

func TestRelayHasTheTailOfEachRunWhileItsReaderIsStuck(t *testing.T) {
	t.Parallel()
	both := newStream(t)
	r := startRelay(t, both.w, both.w)
	var all strings.Builder
	for run := range 20 { // much more than the pipes hold
		r.BeginRun()
		if tail := r.Tail(); tail != "" {
			t.Fatalf("run %d begins with the tail %.100q", run, tail)
		}
		text := strings.Repeat(fmt.Sprintln("line of run", run), 2000) + "<3>the reason\n"
		write(t, r.stdout, text)
		all.WriteString(text)
		if tail := r.Tail(); !strings.HasSuffix(tail, fmt.Sprintf("run %d\nthe reason\n", run)) {
			t.Fatalf("run %d has the tail %q", run, tail)
		}
	}

	go r.Close(t.Context())
	mustRead(t, both.reader, all.String())
}

func TestRelayMakesTheCommandWaitForItsReaderAndClosesWithoutIt(t *testing.T) {
	t.Parallel()
	both := newStream(t)
	r, err := StartRelay(both.w, both.w)
	suite.Must(t, err)
	const pipeSize = 64 << 10 // the default capacity of a pipe on Linux

	write(t, r.stdout, strings.Repeat("x", pipeSize+maxAtomicWrite)) // the next write may time out before its first byte
	suite.Must(t, r.stdout.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
	if n, err := r.stdout.Write(make([]byte, maxPending)); err == nil {
		t.Errorf("the relay took all %d bytes", n)
	}

	closed := make(chan struct{})
	signalled, signal := context.WithCancel(t.Context())
	signal()
	go func() {
		if r.Close(signalled) {
			t.Error("Close says that all output was passed on")
		}
		close(closed)
	}()
	await(t, closed)
}

func TestRelayEndsThoughItsPipeIsOpenElsewhere(t *testing.T) {
	t.Parallel()
	both := newStream(t)
	r := startRelay(t, both.w, both.w)
	kept, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", r.stdout.Fd()), os.O_WRONLY, 0)
	suite.Must(t, err)
	defer func() { _ = kept.Close() }()

	write(t, kept, "last")
	r.Close(t.Context())
	r.copying.Wait()
	if got := both.rest(); got != "last" {
		t.Errorf("the output is %q", got)
	}
}

// failsOnce is a disk that is full for a moment.
type failsOnce struct {
	failed  bool
	written []byte
}

func (w *failsOnce) Write(p []byte) (int, error) {
	if !w.failed {
		w.failed = true
		return 0, syscall.ENOSPC
	}
	w.written = append(w.written, p...)
	return len(p), nil
}

func TestOutputContinuesAfterAFailedWrite(t *testing.T) {
	t.Parallel()
	var disk failsOnce
	_, err := io.Copy(directSink{&disk}, io.MultiReader(strings.NewReader("lost"), strings.NewReader("kept")))
	if err != nil || string(disk.written) != "kept" {
		t.Errorf("the disk has %q, and the error is %v", disk.written, err)
	}
}

func TestRelayGivesAPrivateTerminalForATerminal(t *testing.T) {
	t.Parallel()
	person, terminal, err := openTerminalLike(os.Stdin)
	suite.Must(t, err)
	defer func() { _, _ = person.Close(), terminal.Close() }()
	suite.Must(t, person.SetReadDeadline(time.Now().Add(suite.Timeout)))
	suite.Must(t, unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 99}))

	r := startRelay(t, terminal, terminal)
	client, err := guard.Start(r.Attach(guard.Options{Logger: suite.Logger()}))
	suite.Must(t, err)
	defer client.Close()
	req := script(`test -t 1 -a -t 2 && printf '\033[31mred\n'`)
	_, err = client.Run(t.Context(), req.Command, req.Deadline)
	suite.Must(t, err)

	if tail := r.Tail(); tail != "\033[31mred\n" {
		t.Errorf("the tail is %q", tail)
	}
	mustRead(t, person, "\033[31mred\n")
	if columns, _, err := term.GetSize(int(r.stdout.Fd())); columns != 99 {
		t.Errorf("the terminal has %d columns; the error is %v", columns, err)
	}
	if info, err := r.stdout.Stat(); err != nil || info.Mode()&0o006 != 0 {
		t.Errorf("others may open the terminal, or: %v", err)
	}
}

func TestJournalStreamFollowsTheStreamThatItNames(t *testing.T) {
	journal, other := newStream(t), newStream(t)
	t.Setenv("JOURNAL_STREAM", deviceAndInode(journal.w))
	r := startRelay(t, other.w, journal.w)
	if got, want := fmt.Sprint(r.Environ()), "[JOURNAL_STREAM="+deviceAndInode(r.stderr)+"]"; got != want {
		t.Errorf("the variables are %s, want %s", got, want)
	}
	if env := startRelay(t, other.w, other.w).Environ(); env != nil {
		t.Errorf("with other streams, the variables are %q", env)
	}
}

func TestRelayPassesOnMoreThanItKeepsPendingWhenItCloses(t *testing.T) {
	t.Parallel()
	both := newStream(t)
	r := startRelay(t, both.w, both.w)
	r.sources[0].mu.Lock()
	r.sources[0].pending.Write(make([]byte, 2*maxPending)) // of earlier runs
	r.sources[0].mu.Unlock()
	write(t, r.stdout, "last")
	r.sources[0].readAhead(true)
	mustRead(t, both.reader, string(make([]byte, 2*maxPending))+"last")
}
