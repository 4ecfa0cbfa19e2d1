package e2e

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"highlander"
	"highlander/internal/test/suite"
)

func TestBackoffOutlastsAnOutageOfTheCommandsDatabase(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	database := newMarker(t)
	script := database.isSet() + " || exit 1\n" + forever
	first, second := patientPair(t)
	var nodes []*process
	for _, url := range []string{first, second} {
		p := startNode(t, url, script, "--backoff", "500ms", "--max-restarts", "1")
		p.stderr.next("waiting for the lease")
		nodes = append(nodes, p)
	}
	for range 2 {
		for _, p := range nodes {
			p.stderr.next("pause=")
		}
	}

	database.set()
	holder := oneRuns(t, nodes...)
	standby := nodes[0]
	if standby == holder {
		standby = nodes[1]
	}
	standby.signal(syscall.SIGTERM)
	standby.exits(143)
	holder.signal(syscall.SIGTERM)
	holder.exits(7)
}

func TestUnhealthyCommandMovesToAnotherHost(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	first, second := patientPair(t)
	sick, events := newMarker(t), filepath.Join(t.TempDir(), "events")
	holder := startNode(t, first, forever, "--events", events, "--health-interval", "50ms", "--private-output=false",
		"--health-cmd", `seq 20000; echo "$HIGHLANDER_ID is stuck" >&2; ! `+sick.isSet())
	holder.stdout.next("runs on")
	standby := startStandby(t, second, forever)
	awaitHeir(t, first)

	sick.set()
	standby.stdout.next("runs on")
	holder.signal(syscall.SIGTERM)
	holder.exits(143)
	if holder.stdout.count("\n") != holder.stdout.count("runs on") {
		t.Error("the output of the check is mixed with that of the command")
	}

	const story = "waiting acquired started check-failed check-failed check-failed unhealthy stopping stopped"
	all := readEvents(t, events)
	if got := kinds(all); !strings.HasPrefix(got, story) {
		t.Fatalf("the events are %q, want %q ...", got, story)
	}
	if got, want := all[3].Cause, "the check exited with code 1: hello is stuck"; got != want {
		t.Errorf("the cause is %q, want %q", got, want)
	}
}

func TestUnhealthyCommandRestartsWhereNobodyWaits(t *testing.T) {
	t.Parallel()
	p := startNode(t, patientAlone, "sleep 1000", "--restart", "no",
		"--health-cmd", `["false", "directly"]`, "--health-interval", "50ms", "--health-retries", "1")
	for range 6 { // more than --max-restarts
		p.stderr.next("command started")
	}
}

// hangingCheck forks a daemon that ignores SIGTERM, and never ends.
const hangingCheck = `exec 9<>"$PULSE"; echo up >&9; trap '' TERM; (setsid sleep 1000 &); echo forked >&9; sleep 1000`

func TestCheckThatHangsHasFailedAndIsKilledWithWhatItForked(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string]string{
		"health":  "--health-timeout 1s --health-interval 10ms --health-retries 1000 --health-cmd",
		"only-if": "--only-if-timeout 1s --only-if-interval 10ms --only-if",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pulse, recovered := newPulse(t), newMarker(t)
			p := prepareNode(t, patientAlone, forever, append(words(flags), recovered.isSet()+" && exit; "+hangingCheck)...)
			p.cmd.Env = append(p.cmd.Env, "PULSE="+pulse.path)
			p.start()
			pulse.next("up")
			recovered.set()
			pulse.stops()
			p.stderr.has("the check timed out after 1s")
			p.stdout.next("runs on")
		})
	}
}

func TestCheckEndsWithHighlander(t *testing.T) {
	t.Parallel()
	for sig, code := range map[syscall.Signal]int{syscall.SIGTERM: 7, syscall.SIGKILL: -1} {
		pulse := newPulse(t)
		p := prepareNode(t, patientAlone, forever, "--health-cmd", hangingCheck, "--health-interval", "10ms", "--health-timeout", "1h")
		p.cmd.Env = append(p.cmd.Env, "PULSE="+pulse.path)
		p.start()
		p.stdout.next("runs on")
		pulse.next("forked")
		p.signal(sig)
		p.exits(code)
		pulse.stops()
	}
}

func TestDeathOfTheGuardOfACheckLeavesTheCommandAlone(t *testing.T) {
	t.Parallel()
	first := filepath.Join(t.TempDir(), "first")
	p := startNode(t, patientAlone, forever, "--health-interval", "10ms", "--health-retries", "1000",
		"--health-cmd", "test -e "+first+" && { echo next check; exit 1; }; touch "+first+"; kill -KILL $PPID; sleep 1000")
	p.stderr.next("the guard died")
	p.stderr.next("next check")
	p.stdout.next("runs on")
	p.signal(syscall.SIGTERM)
	p.exits(7)
	if n := p.stderr.count("command started"); n != 1 {
		t.Errorf("the command was started %d times", n)
	}
}

func TestHealthURL(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fail  http.HandlerFunc
		flags string
		cause string
	}{
		"status":  {fail: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(500) }, cause: "/health: 500 Internal Server Error"},
		"dropped": {fail: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, cause: "/health: EOF"},
		"hangs": {flags: "--health-timeout 200ms", cause: "timed out after 200ms", fail: func(w http.ResponseWriter, r *http.Request) {
			_ = http.NewResponseController(w).Flush() // the status alone is not enough
			<-r.Context().Done()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(c.fail)
			t.Cleanup(server.Close)
			url := "me:s3cret@" + server.Listener.Addr().String() + "/health?token=s3cret"
			p := startNode(t, patientAlone, forever, append(words(c.flags), "--health-url", url, "--health-cmd", "true", "--health-interval", "10ms")...)
			p.stderr.next(c.cause)
			p.stderr.next("telling the child to stop", "unhealthy")
			if strings.Contains(p.stderr.all(), "s3cret") {
				t.Error("the log has the password")
			}
		})
	}
}

func TestFailedChecksCountOnlyAfterTheStartPeriodOrASuccess(t *testing.T) {
	t.Parallel()
	var checks atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := checks.Add(1); {
		case n <= 5:
			w.WriteHeader(http.StatusServiceUnavailable)
		case n == 6:
			http.Redirect(w, r, "/login", http.StatusFound) // passes
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(server.Close)
	p := startNode(t, patientAlone, forever, "--health-url", server.URL, "--health-interval", "10ms", "--health-start-period", "1h")
	p.stderr.next("telling the child to stop", "unhealthy")
	if log := p.stderr.all(); strings.Contains(log, "503 Service") || !strings.Contains(log, "404 Not Found") {
		t.Error("the wrong checks have counted")
	}
}

func TestOnlyIfKeepsAHostOutUntilItsVolumeIsMounted(t *testing.T) {
	t.Parallel()
	first, second := patientPair(t)
	app := filepath.Join(t.TempDir(), "volume", "app") // the program itself is on the volume
	unmounted := start(t, "run", "--id", "hello", "--cluster", first, "--private-output=false",
		"--only-if", `echo "$HIGHLANDER_ID lacks its volume"; test -x `+app, "--only-if-interval", "50ms", "--", app)
	unmounted.stderr.next("hello lacks its volume")

	const why = "the check exited with code 1: hello lacks its volume"
	mustRefuse := func(args ...string) {
		t.Helper()
		if code, _, stderr := execute(t, append(args, "--cluster", first)...); code != 1 || !strings.Contains(stderr, why) {
			t.Errorf("%q exits with %d: %s", args, code, stderr)
		}
	}
	awaitOutput(t, []string{"status", "--cluster", first}, 0, "hello: no holder, as the eligibility check fails on", why)
	mustRefuse("forget", "hello")
	var status struct{ Members []struct{ Node string } }
	must(t, json.Unmarshal([]byte(awaitOutput(t, []string{"status", "--json", "--cluster", first}, 0)), &status))

	other := startNode(t, second, forever)
	other.stdout.next("runs on")
	mustRefuse("move", "hello", "--to", status.Members[0].Node)
	other.signal(syscall.SIGTERM)
	other.exits(7)
	if unmounted.stderr.count("lease acquired") > 0 {
		t.Error("the host without the volume has taken its turn")
	}

	writeScript(t, app, "echo ran")
	unmounted.exits(0)
	unmounted.mustHavePrinted("ran\n")
}

func TestLongShutdownOnAServer(t *testing.T) {
	t.Parallel()
	server := startEtcd(t)
	t.Cleanup(func() { must(t, server.Close()) })

	// The stop takes longer than a lease lasts.
	holder := startNode(t, server.with("ttl=10s"), "trap 'sleep 11; echo finished; exit 0' TERM; echo up"+idle, "--shutdown", "5m")
	holder.stdout.next("up")
	byDefault := startNode(t, server.url, "trap '' TERM; echo up"+idle, "--shutdown", "5m", "--wait", "0")
	byDefault.stderr.next("after a lost lease", "shutdown=5m")
	byDefault.exits(75)
	next := startStandby(t, server.with("ttl="+steadyTTL.String()), "trap '' TERM; echo up $$"+idle, "--shutdown", "5m")
	holder.signal(syscall.SIGTERM)
	holder.stdout.next("finished")
	holder.exits(143)

	// Without renewals it gets what the lease has left.
	pid := numberAfter(t, next, "up")
	must(t, server.Freeze())
	next.stderr.next("lease lost")
	awaitReaped(t, pid)
	must(t, server.Thaw())
}

func TestPasswordsOfACommandAndItsCheckAreShownNowhere(t *testing.T) {
	t.Parallel()
	d, events := deployEmbedded(t), filepath.Join(t.TempDir(), "events")
	const leak = `printf 'app:s3cret@tcp(db)/x \033[36mpassword\033[0m=s3cret\n'; exit 1`
	jobs := d.startCron("a", "--file", writeFile(t, "crontab", "# id: leak\n@every 1s "+leak+"\n", 0o600))
	jobs.stderr.has("job output")
	id := d.awaitID("a", "a failure", func(id highlander.IDStatus) bool { return id.Failure != nil })
	worker := startNode(t, patientAlone, "sleep 1000 # password=s3cret", "--events", events, "--private-output=false", "--health-cmd", leak, "--health-interval", "10ms")
	worker.stderr.next("telling the child to stop", "unhealthy")
	worker.signal(syscall.SIGTERM)
	worker.await(worker.ended, "the worker to end")

	written, err := os.ReadFile(events)
	must(t, err)
	for where, text := range map[string]string{
		"the cluster":     id.Failure.Output,
		"the log of cron": jobs.stderr.all(),
		"the log of run":  worker.stderr.all(),
		"the events":      string(written),
	} {
		if strings.Contains(text, "s3cret") || !strings.Contains(text, "app:xxxxx@tcp(db)/x") {
			t.Errorf("%s has:\n%s", where, text)
		}
	}
}
