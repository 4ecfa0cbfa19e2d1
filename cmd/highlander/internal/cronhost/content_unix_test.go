//go:build unix

package cronhost

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/hooks"
)

func crontabAt(path string) *File {
	return &File{Path: path, Name: "shop", NewJob: func(*time.Location, []string) (Job, error) { return Job{ZoneGiven: true}, nil }}
}

func TestDirectoryHasTheFilesThatCronWouldRead(t *testing.T) {
	dir := t.TempDir()
	read := []string{"A_b-1", "linked", "shop.cron", "shop.v2.crontab"}
	skipped := []string{"#shop.cron#", "folder", "masked", "pipe", "shop.cron~", "shop.dpkg-old", "shop.txt"}
	for _, name := range []string{"A_b-1", "shop.cron", "shop.v2.crontab", "#shop.cron#", "folder/a", "shop.cron~", "shop.dpkg-old", "shop.txt", ".hidden.cron", "..data/linked"} {
		writeFile(t, dir+"/"+name, "@daily true\n")
	}
	must(t, errors.Join(os.Symlink("..data/linked", dir+"/linked"), os.Symlink(os.DevNull, dir+"/masked"), syscall.Mkfifo(dir+"/pipe", 0o600)))

	file := crontabAt(dir + "/")
	content, err := file.Load()
	must(t, err)
	jobs, warnings, err := file.Parse(content)
	must(t, err)
	if !slices.EqualFunc(jobs, read, func(job Job, name string) bool { return job.Source.Describe() == "line 1 of "+name+": true" }) {
		t.Errorf("the jobs are %+v, want those of %q", jobs, read)
	}
	if !slices.EqualFunc(warnings, skipped, func(w Warning, name string) bool { return w.File == dir+"/"+name }) {
		t.Errorf("the warnings are %q, want %q", warnings, skipped)
	}
}

func TestUnreadFileWithJobsIsReportedUnlessItIsALeftover(t *testing.T) {
	const job = "# the backup\nA=b\n30 2 * * * root ./backup\n"
	for _, c := range []struct {
		name, text string
		isReported bool
	}{
		{"backup.conf", job, true},
		{"shop.example.com", job, true},
		{"mysql.backup", job, true},
		{"notes.txt", "The backup runs at 2:30.\n# @daily ./old\n", false},
		{"shop~", job, false},
		{"#shop#", job, false},
		{"shop.disabled", job, false},
		{"shop.bak.20270101", job, false},
		{"shop.dpkg-dist", job, false},
		{"shop.cron.rpmnew", job, false},
		{"shop.pacnew", job, false},
		{"shop.2027-01-09", job, false},
		{"README.md", job, false},
	} {
		dir := t.TempDir()
		writeFile(t, dir+"/"+c.name, c.text)
		file := crontabAt(dir)
		content, err := file.Load()
		must(t, err)
		if got := file.findUnread(content); (got == c.name) != c.isReported {
			t.Errorf("with %s, the unread file is %q", c.name, got)
		}
	}
}

func TestRenamedFileIsReportedUntilItIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		writeFile(t, dir+"/backup", "@daily true\n")
		f := follow(t, dir)

		must(t, os.Rename(dir+"/backup", dir+"/backup.conf"))
		f.expect(11*time.Second, 0, hooks.CopyFaults{Unread: "backup.conf"})
		must(t, os.Rename(dir+"/backup.conf", dir+"/backup.cron"))
		f.expect(2*time.Second, 1, hooks.CopyFaults{})
	})
}

// follower has what a reloader has reported.
type follower struct {
	t      *testing.T
	jobs   atomic.Int64
	isBad  atomic.Bool
	faults atomic.Pointer[hooks.CopyFaults]
}

// follow starts a reloader in a synctest bubble.
func follow(t *testing.T, path string) *follower {
	file := crontabAt(path)
	content, err := file.Load()
	must(t, err)
	jobs, _, err := file.Parse(content)
	must(t, err)

	f := &follower{t: t}
	update := func(jobs []Job) { f.jobs.Store(int64(len(jobs))) }
	reportFaults := func(faults hooks.CopyFaults) { f.faults.Store(&faults) }
	update(jobs)
	reportFaults(hooks.CopyFaults{})
	go NewReloader(file, content, jobs, slog.New(slog.DiscardHandler), update, func(err error) { f.isBad.Store(err != nil) }, reportFaults).Run(t.Context(), nil)
	synctest.Wait()
	return f
}

func (f *follower) expect(after time.Duration, jobs int64, faults hooks.CopyFaults) {
	f.t.Helper()
	if synctest.Sleep(after); f.jobs.Load() != jobs || *f.faults.Load() != faults {
		f.t.Errorf("there are %d jobs with the faults %+v, want %d with %+v", f.jobs.Load(), *f.faults.Load(), jobs, faults)
	}
}

func TestDirectoryWithTooManyNamesIsRefused(t *testing.T) {
	dir := t.TempDir()
	for i := range maxNames {
		must(t, os.Symlink("gone", fmt.Sprintf("%s/%d.log", dir, i)))
	}
	_, err := crontabAt(dir).Load()
	must(t, err)
	writeFile(t, dir+"/.one-more", "")
	if _, err := crontabAt(dir).Load(); !strings.Contains(fmt.Sprint(err), "has more than 2000 entries") {
		t.Errorf("the error is %v", err)
	}
}

func TestOneBadFileRefusesTheDirectory(t *testing.T) {
	for want, spoil := range map[string]func(path string) error{
		"/b: line 2: minute":   func(path string) error { return os.WriteFile(path, []byte("\n61 * * * * true"), 0o600) },
		"/b: line 1: ":         func(path string) error { return os.WriteFile(path, []byte("\x00"), 0o600) },
		"/b has the mode 0666": func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o666)) },
		"/b: no such file":     func(path string) error { return os.Symlink("gone", path) },
		" is too large":        func(path string) error { return os.WriteFile(path, make([]byte, maxSize), 0o600) },
	} {
		dir := t.TempDir()
		writeFile(t, dir+"/a", "@daily true\n")
		must(t, spoil(dir+"/b"))

		file := crontabAt(dir)
		content, err := file.Load()
		if err == nil {
			_, _, err = file.Parse(content)
		}
		if !strings.Contains(fmt.Sprint(err), dir+want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestLargeDirectoryIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, past := t.TempDir(), time.Unix(1e9, 0)
		write := func(name, command string) { writeFile(t, dir+"/"+name, "@daily "+command+"\n") }
		backdate := func(name string) { must(t, os.Chtimes(dir+"/"+name, past, past)) }
		for i := range 30 {
			write(fmt.Sprint(i), "true")
			backdate(fmt.Sprint(i))
		}
		backdate("")

		file := crontabAt(dir)
		content, err := file.Load()
		must(t, err)
		updates := make(chan []Job)
		reloader := NewReloader(file, content, nil, slog.New(slog.DiscardHandler), func(jobs []Job) { updates <- jobs }, func(error) {}, nil)
		go reloader.Run(t.Context(), nil)

		for _, step := range []struct {
			name   string
			change func()
			jobs   int
			within time.Duration
		}{
			{"an edit in place", func() { write("1", "echo") }, 30, time.Second},
			{"a new file", func() { write("new", "date") }, 31, time.Second},
			{"an edit that keeps the file's time", func() { write("2", "echo"); backdate("2") }, 31, 11 * time.Second},
			{"a removed file", func() { must(t, os.Remove(dir+"/3")) }, 30, 11 * time.Second},
		} {
			synctest.Sleep(2 * time.Second)
			step.change()
			select {
			case jobs := <-updates:
				if len(jobs) != step.jobs {
					t.Errorf("after %s there are %d jobs, want %d", step.name, len(jobs), step.jobs)
				}
			case <-time.After(step.within + time.Millisecond):
				t.Fatalf("%s was not loaded within %v", step.name, step.within)
			}
		}
	})
}
