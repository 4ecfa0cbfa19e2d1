package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func needRootForUsers(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		suite.Need(t, "chown", errors.New("the test does not run as root"))
	}
}

func TestCrontabThatOthersCanChangeIsRefusedAtTheStartAndAtAReload(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "crontab", "@daily true\n", 0o666)
	for _, args := range [][]string{{"cron"}, {"cron", "next"}} {
		code, _, stderr := execute(t, append(args, "--file", file)...)
		if code != 2 || !strings.Contains(stderr, "run: chmod go-w "+file) || !strings.Contains(stderr, "needs an id comment") {
			t.Errorf("%s exits with %d, and does not list both refusals: %s", args, code, stderr)
		}
	}

	must(t, os.Chmod(file, 0o644))
	p := start(t, "cron", "--id", "shop", "--file", file, "--cluster", patientAlone)
	p.stderr.next("the crontab has a job")
	must(t, os.Chmod(file, 0o666))
	must(t, os.WriteFile(file, []byte("@reboot echo edited\n"), 0))
	p.stderr.next("level=ERROR", "the old one is still running", file+" has the mode 0666")
	if p.stderr.count("the crontab was reloaded") > 0 {
		t.Error("the edit was loaded")
	}

	must(t, os.Chmod(file, 0o644))
	p.stderr.next("job output", "edited")
}

// ProtectSystem=strict makes a mount read-only too, but only for the unit.
func TestOnlyAContainersReadOnlyMountExcusesTheOwnerAndMode(t *testing.T) {
	t.Parallel()
	suite.Need(t, "mount-namespace", exec.CommandContext(t.Context(), "unshare", "--mount", "true").Run())
	const setUp = `mount -t tmpfs none /run; mkdir /run/app; mount -t tmpfs none /run/app; cd /run/app
		echo '@daily true' >crontab; chown 4242 crontab; head -c 32 /dev/urandom | base64 >key; chmod 644 key
		export container=test
		`
	const start = `; exec "$0" cron --id shop --zone UTC --file crontab --cluster 'gossip://127.0.0.1:0?key-file=key'`
	for script, isRefused := range map[string]bool{
		"mount -o remount,ro /run/app": false,
		"true":                         true,
		"mount -o remount,ro /run/app; mkdir -p /run/systemd/system": true,
	} {
		p := newProcess(t, "unshare", []string{"--mount", "sh", "-ec", setUp + script + start, binary(t)})
		p.start()
		if isRefused {
			p.stderr.nextEach("chown root crontab", "chmod o-r key")
			p.exits(2)
		} else {
			p.stderr.next("this one starts the cluster")
		}
	}
}

// startAs starts highlander as another user.
func startAs(t *testing.T, uid uint32, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	must(t, os.Chmod(binaryDir, 0o755))
	p.cmd.Dir, p.cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	p.start()
	return p
}

func TestDeployUsersCrontabRunsUnlessAnybodyCouldHavePutItThere(t *testing.T) {
	t.Parallel()
	needRootForUsers(t)
	dir, err := os.MkdirTemp("", "crontab") // other users cannot enter t.TempDir
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	file := filepath.Join(dir, "jobs")
	must(t, errors.Join(os.WriteFile(file, []byte("@every 1h true\n"), 0o600), os.Chmod(file, 0o664), os.Chown(file, 1000, 1000)))

	for mode, code := range map[os.FileMode]int{0o775: 0, 0o777: 2} {
		must(t, os.Chmod(dir, mode))
		for _, path := range []string{file, dir} {
			startAs(t, 4242, "cron", "next", "--id", "shop", "--file", path).exits(code)
		}
	}
}

// The default cluster has fixed ports, so the test needs a network of its own.
func TestClusterWithoutAKeyBelongsToOneUser(t *testing.T) {
	t.Parallel()
	suite.IsolateNetwork(t)
	const stranger, local = 4242, "gossip://?patience=1m"
	file := writeFile(t, "crontab", "# id: report\n@reboot echo root has started\n", 0o600)
	root := start(t, "cron", "--id", "shop", "--file", file, "--cluster", local)
	root.stderr.next("root has started")

	// With insecure=true, only root's node can refuse.
	for _, url := range []string{local, local + "&insecure=true"} {
		for _, args := range [][]string{{"status"}, {"cron", "pause", "shop"}, {"move", "shop"}} {
			p := startAs(t, stranger, append(args, "--cluster", url)...)
			p.stderr.next("belongs to another user")
			p.exits(1)
		}
	}
	intruder := startAs(t, stranger, "serve", "--id", "intruder", "--cluster", local+"&insecure=true", "--", "sleep", "600")
	intruder.stderr.next("this one starts the cluster")
	if status := command(t, "status"); !strings.Contains(status, "shop/report") || strings.Contains(status, "intruder") {
		t.Errorf("root sees:\n%s", status)
	}
	intruder.signal(syscall.SIGTERM)
	intruder.await(intruder.ended, "the intruder to end")

	startAs(t, stranger, "run", "--id", "shop", "--wait", "0", "--conflict-exit-code", "9", "--cluster", local, "--", "true").exits(9)
	standby := startAs(t, stranger, "serve", "--id", "shop", "--cluster", local, "--", "sleep", "600")
	standby.stderr.next("another user of this host holds the id", "uid 0")
	root.signal(syscall.SIGTERM)
	root.exits(0)
	standby.stderr.next("command started")
	awaitOutput(t, []string{"status"}, 0, "shop") // root has no cluster now

	// A third user takes over from a frozen holder, which gives way when it wakes.
	third := startAs(t, stranger+1, "serve", "--id", "shop", "--cluster", "gossip://", "--", "sleep", "600")
	third.stderr.next("another user of this host holds the id")
	if code, _, stderr := execute(t, "status"); code != 1 || !strings.Contains(stderr, "[4242 4243] each have a cluster") {
		t.Errorf("with two clusters of other users, status exits with %d: %s", code, stderr)
	}
	standby.signal(syscall.SIGSTOP)
	third.stderr.next("command started")
	standby.signal(syscall.SIGCONT)
	standby.stderr.next("lease lost")
	standby.stderr.next("another user of this host holds the id")
	if standby.stderr.count("command started") != 1 {
		t.Error("the woken holder has started a second child")
	}
	startAs(t, stranger, "status").stdout.next("shop: no holder")
}

// withoutNetlink runs the process as the given user, in a sandbox without netlink.
func (p *process) withoutNetlink(uid int) *process {
	must(p.t, os.Chmod(binaryDir, 0o755))
	p.cmd.Dir, p.cmd.Env = "/", append(p.cmd.Env, roleEnv+"=no-netlink")
	return p.under(os.Args[0], "/usr/bin/env", "setpriv", "--reuid", strconv.Itoa(uid))
}

func TestClusterBelongsToOneUserWithoutNetlink(t *testing.T) {
	t.Parallel()
	suite.IsolateNetwork(t)
	const owner, stranger, local = 4242, 4243, "gossip://?patience=1m"
	serve := []string{"serve", "--id", "shop", "--cluster", local, "--", "sleep", "600"}
	holder := prepare(t, serve...).withoutNetlink(owner)
	holder.start()
	holder.stderr.next("command started")
	startAs(t, owner, "status").stdout.next("shop")

	status := startAs(t, stranger, "status", "--cluster", local+"&insecure=true") // only the node can refuse
	status.stderr.next("belongs to another user")
	status.exits(1)

	standby := prepare(t, serve...).withoutNetlink(stranger)
	standby.start()
	standby.stderr.next("another user of this host holds the id", "uid 4242")
	holder.signal(syscall.SIGTERM)
	standby.stderr.next("command started")
}

func TestNodeWithoutAKeyIsRefusedOnlyIfNothingNamesTheUsers(t *testing.T) {
	t.Parallel()
	suite.Need(t, "user-namespace", exec.CommandContext(t.Context(), "unshare", "--user", "--net", "true").Run())
	needRootForUsers(t)
	const withLoopback = `--net --keep-caps sh -c 'ip link set lo up; exec "$@"' sh`
	for name, c := range map[string]struct{ wrapper, refusal string }{
		"nobody on the host":                {wrapper: "setpriv --reuid 65534"},
		"nobody in a rootless container":    {wrapper: "unshare --map-user 65534 " + withLoopback},
		"another uid on the host's network": {wrapper: "unshare --map-user 1000"},
		"nobody on the host's network":      {wrapper: "unshare --map-user 65534", refusal: "uid 65534 also stands for the other users"},
		"no netlink and no /proc/self/net": {
			wrapper: `unshare --mount sh -c 'mount -t tmpfs none /proc/$$/net; exec "$@"' sh`, refusal: "does not name the owners of sockets",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run := func(env ...string) *process {
				p := prepareNode(t, patientAlone, "true").inShell("exec " + c.wrapper + ` "$@"`).withoutNetlink(0)
				p.cmd.Env = append(p.cmd.Env, env...)
				p.start()
				return p
			}
			if c.refusal == "" {
				run().exits(0)
				return
			}
			p := run()
			p.stderr.next(c.refusal, "set HIGHLANDER_KEY")
			p.exits(1)
			run("HIGHLANDER_KEY=" + strings.Repeat("ab", 16)).exits(0)
		})
	}
}

func TestInputOfAJobIsInNoCommandLineOrEnvironment(t *testing.T) {
	t.Parallel()
	needRootForUsers(t)
	secret := "passphrase-of-" + label(t)
	file := writeFile(t, "crontab", "@reboot daemon echo got $(wc -c </dev/stdin) bytes; sleep 600%"+secret+strings.Repeat("x", 200_000-len(secret))+"\n", 0o600)
	p := start(t, "cron", "--id", "shop", "--system", "--file", file, "--cluster", patientAlone, "--log-level", "debug")
	p.stderr.next("job output", "got 200001 bytes")

	for _, pattern := range []string{"/proc/[0-9]*/cmdline", "/proc/[0-9]*/environ"} {
		paths, err := filepath.Glob(pattern)
		must(t, err)
		for _, path := range paths {
			if text, _ := os.ReadFile(path); strings.Contains(string(text), secret) { // the process may have ended
				t.Errorf("%s has the input", path)
			}
		}
	}
	if strings.Contains(p.stderr.all(), secret) {
		t.Error("the log has the input")
	}
}

func TestCommandLineShowsNoSecret(t *testing.T) {
	t.Parallel()
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = server.Close() })
	address := server.Addr().String()
	args := func(password, short, command string) []string {
		return []string{"serve", "--id", "worker", "--cluster=redis://app:" + password + "@" + address,
			"--health-url", "http://app:" + short + "@" + address + "/health?" + password,
			"--notify", command, "--only-if=" + command, "--log-level", "info",
			"--", "true", "http://localhost:8080/ --mail ops@example.com", "--notify", "ops"}
	}
	p := start(t, args("s3cret-pw", "pw", "echo s3cret")...)

	must(t, server.SetDeadline(time.Now().Add(suite.Timeout)))
	conn, err := server.Accept()
	must(t, err)
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(suite.Timeout)))
	for login := bufio.NewScanner(conn); login.Text() != "s3cret-pw"; {
		if !login.Scan() {
			t.Fatalf("the server has not received the password: %v", login.Err())
		}
	}

	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.cmd.Process.Pid))
	must(t, err)
	got := strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")[1:]
	if want := args("xxxxxxxxx", "xx", "xxxxxxxxxxx"); !slices.Equal(got, want) {
		t.Errorf("the command line is %q, want %q", got, want)
	}
}
