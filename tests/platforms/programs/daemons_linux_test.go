package programs

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"highlander/cron"
	"highlander/internal/sys/proc"
)

const (
	// timeout is long enough for any script that ends by itself.
	timeout = "--timeout 30s"

	// daemonize prints the PID of a new daemon. In a pipeline, it ends when the daemon has detached.
	daemonize = `setsid -f sh -c 'echo $$; exec sleep infinity >/dev/null 2>&1'`

	startMaster = ssh + ` -o ControlMaster=auto -o ControlPersist=1h server true`
	sudoDaemon  = `sudo -u plain ` + daemonize + ` | cat`
)

var everyAccount = []account{root, rootWithoutCgroups, plain}

// Each script leaves a daemon behind, and prints its PID.
var daemons = []struct {
	name, script, process string
	accounts              []account
}{
	{"gpg", `echo dump | ` + gpg + ` -c >dump.gpg; gpg-connect-agent --no-autostart 'getinfo pid' /bye`, "gpg-agent", everyAccount},
	{"ssh", startMaster + `; ` + ssh + ` -O check server 2>&1`, "ssh", everyAccount},
	{"sudo", sudoDaemon, "sleep", everyAccount},
	{"su", `su -- plain -c 'exec "$@"' sh ` + daemonize + ` | cat`, "sleep", []account{root, rootWithoutCgroups}},
}

func TestDaemonOutlivesItsRun(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	for _, d := range daemons {
		for _, a := range d.accounts {
			t.Run(d.name+"/"+a.name, func(t *testing.T) {
				t.Parallel()
				direct := pidsIn(newHostFor(t, a, d.script).run(d.script))
				if len(direct) != 1 || !isRunning(direct[0]) {
					t.Fatalf("a direct run has left no daemon: it has printed the PIDs %v", direct)
				}

				node := newHostFor(t, a, d.script).startCron(job{"job", timeout, d.script}, job{"timer", timeout, "sleep infinity"})
				trigger := func(n int) (pid int) {
					node.request("trigger", "job")
					node.wantOutcome("job", n, cron.Succeeded)
					return node.awaitPIDs(n)[n-1]
				}
				awaitEnd := func(pid int) {
					node.awaitLog(`msg="ending a daemon"`, "id=test/job", fmt.Sprintf("pid=%d ", pid), "name="+d.process)
					await(t, "the daemon to end", func() bool { return !isRunning(pid) })
				}

				pid := trigger(1)
				node.request("trigger", "timer") // it times out later than the job would
				node.wantOutcome("timer", 1, cron.TimedOut)
				if !isRunning(pid) {
					t.Fatal("a time-out has ended the daemon")
				}
				node.wantOutcome("job", 1, cron.Succeeded)
				if output, err := node.ask("status", "--strict", "--check", "test/job"); err != nil {
					t.Fatalf("status: %v\n%s", err, output)
				}

				node.request("stop", "job")
				awaitEnd(pid)
				node.wantOutcome("job", 1, cron.Succeeded)

				pid = trigger(2)
				node.terminate()
				if code := node.wait(); code != 0 { // long before the end of --drain
					t.Errorf("the node has exited with %d", code)
				}
				awaitEnd(pid)
			})
		}
	}
}

func TestDaemonOfAFailedRunHasNoTimeOutAndIsNotDrained(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	for _, d := range daemons {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			node := newHostFor(t, root, d.script).startCron(job{"job", timeout + " --drain 1h", d.script + "; exit 2"}, job{"timer", timeout, "sleep infinity"})
			node.request("trigger", "job")
			node.wantOutcome("job", 1, cron.Failed)
			pid := node.awaitPIDs(1)[0]
			node.request("trigger", "timer") // it times out later than the job would
			node.wantOutcome("timer", 1, cron.TimedOut)
			if !isRunning(pid) {
				t.Fatal("a time-out has ended the daemon")
			}

			node.terminate()
			if code := node.wait(); code != 0 || isRunning(pid) {
				t.Errorf("the node has exited with %d; the daemon is running: %t", code, isRunning(pid))
			}
		})
	}
}

func TestTransferThroughSharedMasterSurvivesOtherJobs(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	const throughMaster = ssh + " -o ProxyCommand=false server " // it cannot connect by itself
	for _, a := range everyAccount {
		t.Run(a.name, func(t *testing.T) {
			t.Parallel()
			h := newHostFor(t, a, startMaster)
			h.run("mkfifo -m 666 data")
			node := h.startCron(
				job{"master", timeout, startMaster},
				job{"transfer", "", throughMaster + `"echo transferring; cat $HOME/data"`},
				job{"stopped", "", throughMaster + `"echo hanging; sleep infinity"`},
				job{"slow", timeout, throughMaster + "sleep infinity"},
			)
			node.request("trigger", "master")
			node.wantOutcome("master", 1, cron.Succeeded)
			node.request("trigger", "transfer")
			node.awaitOutput("transferring\n")

			node.request("trigger", "stopped")
			node.awaitOutput("hanging\n")
			node.request("stop", "stopped")
			node.wantOutcome("stopped", 1, cron.Interrupted)
			node.request("trigger", "slow") // it times out later than the job "master" would
			node.wantOutcome("slow", 1, cron.TimedOut)

			h.run("echo complete >data")
			node.wantOutcome("transfer", 1, cron.Succeeded)
			node.awaitOutput("complete\n")
		})
	}
}

// With more than eight runs, some share a guard. sudo resets the mark by which a guard without
// cgroups tells their processes apart.
func TestStopSparesTheDaemonsOfOtherJobs(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	const count = 10
	var busy, starters []job
	for i := range count {
		busy = append(busy, job{id: fmt.Sprint("busy", i), script: sudoDaemon + "; sleep infinity"})
		starters = append(starters, job{id: fmt.Sprint("starter", i), script: sudoDaemon})
	}
	for _, a := range everyAccount {
		t.Run(a.name, func(t *testing.T) {
			t.Parallel()
			jobs := slices.Concat(busy, starters)
			node := newHost(t, a).startCron(jobs...)
			var pids []int // of each job's daemon
			for i, j := range jobs {
				node.request("trigger", j.id)
				pids = node.awaitPIDs(i + 1)
			}

			for i, j := range busy {
				node.request("stop", j.id)
				node.wantOutcome(j.id, 1, cron.Interrupted)
				for other := i + 1; other < len(jobs); other++ {
					if !isRunning(pids[other]) {
						t.Fatalf("stopping %s has ended the daemon of %s", j.id, jobs[other].id)
					}
				}
			}

			node.terminate()
			node.wait()
			if left := slices.DeleteFunc(pids, func(pid int) bool { return !isRunning(pid) }); len(left) > 0 {
				t.Errorf("the daemons %v have outlived the node", left)
			}
		})
	}
}

// sudo passes the stop signal to the script alone, and an ordinary user may not signal the pipeline of another.
func TestProcessThatOutlivesSIGKILLIsReported(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	const text = "outlived SIGKILL"
	h := newHost(t, plain)
	h.write("backup", "#!/bin/sh\n"+`sh -c 'echo $$; exec sleep infinity' | sh -c 'read pid; echo $pid $$; exec cat'`)
	node := h.startCron(job{"job", "--shutdown 1s", "sudo -u other ./backup"})
	node.request("trigger", "job")
	pids := node.awaitPIDs(2)
	node.request("stop", "job")

	wantProcessIn := func(message string) {
		t.Helper()
		names := func(pid int, name string) bool {
			return slices.Contains(pidsIn(message), pid) && strings.Contains(message, name)
		}
		if !strings.Contains(message, text) || !names(pids[0], "sleep") && !names(pids[1], "cat") {
			t.Errorf("got %q, want %q and sleep (%d) or cat (%d)", message, text, pids[0], pids[1])
		}
	}
	wantProcessIn(node.awaitLog("level=ERROR", text))
	await(t, "the problem", func() bool { return h.problem("stuck") != "" })
	wantProcessIn(h.problem("stuck"))

	must(t, syscall.Kill(pids[0], syscall.SIGKILL)) // cat ends with its input
	await(t, "the problem to clear", func() bool { return h.problem("stuck") == "" })
}

// problem returns the detail of a problem in status, or "" if there is none of that kind.
func (h *host) problem(kind string) string {
	h.t.Helper()
	output, err := h.ask("status", "--json")
	must(h.t, err)
	var status struct {
		Problems []struct{ Kind, Detail string }
	}
	must(h.t, json.Unmarshal(output, &status))
	for _, p := range status.Problems {
		if p.Kind == kind {
			return p.Detail
		}
	}
	return ""
}

// awaitPIDs waits until the output has at least n PIDs, and returns them.
func (p *process) awaitPIDs(n int) (pids []int) {
	p.t.Helper()
	await(p.t, "a PID in the output", func() bool {
		pids = pidsIn(p.output())
		return len(pids) >= n
	})
	return pids
}

var number = regexp.MustCompile(`\d+`)

func pidsIn(text string) (pids []int) {
	for _, digits := range number.FindAllString(text, -1) {
		if pid, err := strconv.Atoi(digits); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

func isRunning(pid int) bool {
	p, exists := proc.Read(pid)
	return exists && p.State != 'Z'
}
