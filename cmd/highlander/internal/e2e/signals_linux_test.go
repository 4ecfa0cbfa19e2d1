package e2e

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

// numberAfter waits for the next line that starts with a word and a number, and returns the number.
func numberAfter(t *testing.T, p *process, word string) int {
	t.Helper()
	n, err := strconv.Atoi(strings.TrimPrefix(p.stdout.next(word+" "), word+" "))
	must(t, err)
	return n
}

func TestForwardedSignalsReachTheMainProcessOnly(t *testing.T) {
	t.Parallel()
	signals := []syscall.Signal{
		syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGPWR, 37,
		syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGTSTP, syscall.SIGCONT,
	}
	var traps string
	for _, sig := range signals {
		traps += fmt.Sprintf("trap 'echo got %d' %[1]d\n", sig)
	}
	finish := newMarker(t)
	p := prepareNode(t, patientAlone, traps+`sh -c "echo up; `+finish.await()+`; echo job finished" &
		until wait; do :; done`)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // as a service: no terminal
	p.start()
	p.stdout.next("up")

	for _, sig := range signals {
		p.signal(sig)
		if got := numberAfter(t, p, "got"); got != int(sig) {
			t.Errorf("the command got signal %d, want %d", got, sig)
		}
	}
	finish.set()
	p.stdout.next("job finished")
	p.exits(0)
}

func TestSignalMainLetsAMasterStopItsWorkers(t *testing.T) {
	t.Parallel()
	finish := newMarker(t)
	p := startNode(t, patientAlone, `
		sh -c 'trap "echo helper stopped; exit" TERM; echo helper up`+idle+`' &
		(setsid sh -c 'trap "echo daemon stopped; exit" TERM; echo daemon up`+idle+`' &)
		(sh -c 'echo orphan $$; exec sleep 1000' &)
		sh -c "echo worker up; `+finish.await()+`; echo task finished" & worker=$!
		trap 'echo master drains; wait $worker; echo master ends; exit 0' TERM
		echo master up`+idle, "--signal-main", "--shutdown", "1h")
	orphan := numberAfter(t, p, "orphan")
	for _, who := range []string{"helper", "daemon", "worker", "master"} {
		p.stdout.has(who + " up")
	}

	p.signal(syscall.SIGTERM)
	p.stdout.next("master drains")
	must(t, syscall.Kill(orphan, syscall.SIGKILL)) // a death that is not the master's changes nothing
	awaitReaped(t, orphan)
	finish.set()

	p.stdout.next("task finished")
	p.stdout.next("master ends")
	p.stdout.nextEach("helper stopped", "daemon stopped")
	p.exits(143)
}

func TestSignalMainKillsAllWhenTheTimeIsUp(t *testing.T) {
	t.Parallel()
	p := startNode(t, patientAlone, "trap '' TERM; sleep 1000 & echo up"+idle, "--signal-main", "--shutdown", "50ms")
	p.stdout.next("up")
	p.signal(syscall.SIGTERM)
	p.exits(128 + 9)
}

func TestStopSignalStopsCommandAndHighlander(t *testing.T) {
	t.Parallel()
	const script = "trap 'exit 3' QUIT; trap 'exit 4' TERM; echo up; while :; do sleep 0.05; done"
	for name, sent := range map[string]syscall.Signal{"QUIT": syscall.SIGQUIT, "sigquit": syscall.SIGTERM, "3": syscall.SIGINT} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			flags := []string{"--stop-signal", name, "--signal-main", "--shutdown", "1h"}
			first, second := patientPair(t)
			holder := startNode(t, first, script, flags...)
			holder.stdout.next("up")
			standby := startStandby(t, second, script, flags...)

			standby.signal(sent)
			standby.exits(143)
			holder.signal(sent)
			holder.exits(3)
			holder.mustHavePrinted("up\n")
		})
	}
}

func TestCommandStartsWithDefaultSignalsAndTheLimitsOfHighlander(t *testing.T) {
	t.Parallel()
	wrapper := []string{"env", "--default-signal", "--block-signal=USR1,ALRM", "--ignore-signal=CHLD,TERM,INT,QUIT"}
	suite.Need(t, "gnu-env", exec.Command(wrapper[0], append(wrapper[1:], "true")...).Run())

	// No shell is the command here: it would clear the mask itself.
	p := prepare(t, "run", "--id", "x", "--cluster", patientAlone, "--", "cat", "/proc/self/status", "/proc/self/limits")
	p.under(wrapper...).inShell(`umask 027; ulimit -S -n 300; exec "$@"`).start()
	p.exits(0)
	for _, set := range []string{"SigBlk:", "SigIgn:"} {
		const standardSignals = 1<<31 - 1 // the C library may leave its own ignored
		line := p.stdout.next(set)
		if mask, err := strconv.ParseUint(strings.Fields(line)[1], 16, 64); err != nil || mask&standardSignals != 0 {
			t.Errorf("the command starts with %s", line)
		}
	}
	p.stdout.has("Umask:\t0027")
	p.stdout.has("Max open files            300 ")
}

func TestBackgroundJobOfAnEntryScriptIsReaped(t *testing.T) {
	t.Parallel()
	p := prepareNode(t, patientAlone, "echo up"+idle).inShell(`sleep 1000 >&- 2>&- & echo job $!; exec "$@"`)
	p.start()
	job := numberAfter(t, p, "job")
	p.stdout.next("up")
	must(t, syscall.Kill(job, syscall.SIGKILL))
	awaitReaped(t, job)
}

func TestHighlanderAsPID1(t *testing.T) {
	t.Parallel()
	container := []string{"unshare", "--pid", "--fork", "--mount-proc", "--kill-child"}
	suite.Need(t, "pid-namespace", exec.Command(container[0], append(container[1:], "true")...).Run())
	p := prepare(t, "run", "--id", "x", "--cluster", patientAlone, "--", "sleep", "1000").under(container...)
	p.start()
	p.stderr.next("command started")
	init := proc.Children(p.cmd.Process.Pid)[0].PID

	// As "docker exec" does. The orphan falls to PID 1.
	must(t, exec.Command("nsenter", "--pid", "--target", strconv.Itoa(init), "sh", "-c", "sleep 1000 &").Run())
	orphans := 0
	for _, child := range proc.Children(init) {
		if child.Name != "hl-guard" {
			orphans++
			must(t, syscall.Kill(child.PID, syscall.SIGKILL))
			awaitReaped(t, child.PID)
		}
	}
	if orphans != 1 {
		t.Errorf("PID 1 had %d orphans, want 1", orphans)
	}

	// The command has no handler for SIGTERM, so it would ignore the signal as PID 1.
	must(t, syscall.Kill(init, syscall.SIGTERM))
	p.exits(128 + 15)
}

// awaitReaped waits until a process is gone, and no zombie either.
func awaitReaped(t *testing.T, pid int) {
	t.Helper()
	pollUntil(t, fmt.Sprintf("process %d to be reaped", pid), func() bool { return syscall.Kill(pid, 0) == syscall.ESRCH })
}
