package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/sys/lifefile"
	"highlander/internal/sys/proc"
	"highlander/internal/test/servers"
)

// operator runs commands against a cluster, as the person on call does.
type operator struct {
	t   *testing.T
	url string
}

// try runs a command, and checks its exit code and that its output has each pattern.
func (o operator) try(command string, code int, patterns ...string) (output string, err error) {
	o.t.Helper()
	got, stdout, stderr := execute(o.t, append(strings.Fields(command), "--cluster", o.url)...)
	output = stdout + stderr
	if got != code {
		return output, fmt.Errorf("%s exits with %d, not %d:\n%s", command, got, code, output)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(output) {
			return output, fmt.Errorf("%s does not print %q:\n%s", command, pattern, output)
		}
	}
	return output, nil
}

// do runs a command once, and it must pass the checks of try.
func (o operator) do(command string, code int, patterns ...string) {
	o.t.Helper()
	_, err := o.try(command, code, patterns...)
	must(o.t, err)
}

// expect repeats a read-only command until it passes the checks of try.
func (o operator) expect(command string, code int, patterns ...string) (output string) {
	o.t.Helper()
	eventually(o.t, func() (err error) {
		output, err = o.try(command, code, patterns...)
		return err
	})
	return output
}

// await waits until status prints a line with all of the words.
func (o operator) await(words ...string) {
	o.t.Helper()
	watch := start(o.t, "status", "--watch", "--cluster", o.url)
	watch.stdout.next(words...)
	watch.signal(os.Interrupt)
	watch.exits(0)
}

func startRedisURL(t *testing.T) string {
	t.Helper()
	servers.Need(t, "redis-server")
	server, err := servers.StartRedis()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	return server.URL()
}

// startReplica runs an id on a node with a name, as a shell script that first prints its token.
func startReplica(t *testing.T, url string, ttl time.Duration, name, id, script string, flags ...string) *process {
	t.Helper()
	args := append([]string{"run", "--id", id, "--shutdown", "500ms", "--cluster", url + "?ttl=" + ttl.String() + "&name=" + name}, flags...)
	return start(t, append(args, "--", "sh", "-c", `echo "$HIGHLANDER_TOKEN"; `+script)...)
}

func nextToken(t *testing.T, replica *process) uint64 {
	t.Helper()
	token, err := strconv.ParseUint(replica.stdout.next(), 10, 64)
	must(t, err)
	return token
}

// cutPower ends a node so that neither highlander nor its guard gets to tell the server, and its
// life file is lost.
func cutPower(t *testing.T, node *process) {
	t.Helper()
	descriptors, _ := filepath.Glob("/proc/" + strconv.Itoa(node.cmd.Process.Pid) + "/fd/*")
	for _, fd := range descriptors {
		if path, _ := os.Readlink(fd); strings.HasPrefix(path, lifefile.Base+"/highlander-") {
			_ = os.Remove(path) // that of a neighbour may be gone
		}
	}

	pids := []int{node.cmd.Process.Pid, guardOf(t, node)}
	for _, parent := range pids {
		for _, child := range proc.Children(parent) {
			pids = append(pids, child.PID)
		}
	}
	for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // it may have died with its parent
		}
	}
	node.exits(-1)
}

const (
	sleepForever = "exec sleep 1000"
	timePattern  = `\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (?:UTC|[+-]\d\d:\d\d)`
)

func TestOutageInAnEmbeddedCluster(t *testing.T) {
	t.Parallel()
	urls := clusterURLs(t, 2)
	cleanup := startNode(t, urls[1]+"&expect=2&"+longPatience, forever, "--id", "cleanup")
	cleanup.stderr.next("waiting for other nodes") // it is the coordinator, so what --check shows survives the kill
	mailer := startNode(t, urls[0]+"&expect=2&"+longPatience, forever, "--id", "mailer")
	mailer.stdout.next("runs on")
	cleanup.stdout.next("runs on")
	onCall := operator{t, urls[1]}
	onCall.expect("status --check mailer", 0, "^mailer: held by node-1#")

	mailer.signal(os.Kill)
	onCall.await("mailer: no holder")
	onCall.expect("status --check mailer", 1, "^mailer: no holder since "+timePattern+", last on node-1, which died, froze or was cut off$")
	onCall.do("forget mailer", 0)
	onCall.expect("status", 0, `^ID \(1\)`, "^cleanup: no standby")
}

func TestStatusShowsACrashLoop(t *testing.T) {
	t.Parallel()
	url := startRedisURL(t)
	startReplica(t, url, longTTL, "m1", "mailer", "sleep 0.2; exit 1", "--max-restarts", "1000")
	operator{t, url}.await("mailer: crash loop since", "times in a row", "on m1: the command exited with code 1")
}
