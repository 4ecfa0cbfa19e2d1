//go:build unix

package e2e

import (
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

// lockedForever prints OVERLAP and fails if any process of an earlier command still has the lock on
// the file $LOCK. It passes that lock on to grandchildren that ignore SIGTERM.
var lockedForever = `exec 9>>"$LOCK"
	` + roleEnv + `=flock '` + os.Args[0] + `' || {
		echo "OVERLAP on $HIGHLANDER_NODE"
		for f in /proc/[0-9]*/fd/9; do
			[ "$(readlink "$f")" = "$LOCK" ] && echo "held by $(cut -c 1-60 "${f%/fd/9}/stat")"
		done
		exit 99
	}
	trap '' TERM
	` + setsid() + ` sh -c 'trap "" TERM; sleep 1000 & wait' &
	echo "runs on $HIGHLANDER_NODE with $HIGHLANDER_TOKEN"
	while :; do sleep 1; done`

// guardMayStall is a variable for lockedForever on the successor of a frozen node. That take-over
// rests on timing: it overlaps if the frozen node's guard stalls for longer than [node.KillMargin].
const guardMayStall = "LOCK_WAIT=2s"

func init() { roles["flock"] = flockMain }

// flockMain locks descriptor 9, as flock(1) would if every system had it. It waits for $LOCK_WAIT.
func flockMain() {
	wait, _ := time.ParseDuration(os.Getenv("LOCK_WAIT")) // zero if it is not set
	for end := time.Now().Add(wait); syscall.Flock(9, syscall.LOCK_EX|syscall.LOCK_NB) != nil; {
		if !time.Now().Before(end) {
			os.Exit(1)
		}
		time.Sleep(10 * time.Millisecond)
	}
	os.Exit(0)
}

// startLocked starts a node that runs lockedForever, with more variables.
func startLocked(t *testing.T, url, lock string, env ...string) *process {
	t.Helper()
	p := prepareNode(t, url, lockedForever, "--shutdown", "500ms", "--max-restarts", "1000")
	p.cmd.Env = slices.Concat(p.cmd.Env, env, []string{"LOCK=" + lock})
	p.start()
	return p
}

func mustNotOverlap(t *testing.T, nodes ...*process) {
	t.Helper()
	for _, p := range nodes {
		if n := p.stdout.count("OVERLAP"); n > 0 {
			t.Errorf("two commands overlap: %s", p.stdout.all())
		}
	}
}
