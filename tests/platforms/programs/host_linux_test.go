package programs

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander/cron"
	"highlander/internal/test/servers"
)

// account is who runs a program, directly or through highlander.
type account struct {
	name    string
	uid     int
	wrapper []string // starts a command under the account
}

var (
	root  = account{name: "root"}
	plain = account{"plain", 61001, []string{"setpriv", "--reuid=plain", "--regid=nogroup", "--clear-groups"}}

	// As in a container. Unless a test delegates a cgroup to plain, that user cannot create any either.
	rootWithoutCgroups = account{"root without cgroups", 0, []string{
		"unshare", "--mount", "sh", "-c", `mount -t tmpfs -o ro tmpfs /sys/fs/cgroup && exec "$@"`, "sh",
	}}
)

// unitSettings is a script that changes what a command inherits, as a systemd unit might.
const unitSettings = `set -e
	[ -z "$CGROUP" ] || echo $$ >"$CGROUP/cgroup.procs"
	echo 200 >/proc/self/oom_score_adj
	umask 027
	ulimit -Sn 1000
	ulimit -Ss 4096
	exec nice -n 1 "$@"`

// host starts the processes of a test under one account, in a new directory that is also their HOME.
type host struct {
	t       *testing.T
	account account
	dir     string
	cluster string
	cgroup  string // the directory of the cgroup in which processes start, if any
}

func newHost(t *testing.T, a account) *host {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // t.TempDir is private, and too long for the path of a socket
	must(t, err)
	must(t, os.Chmod(dir, 0o777))
	return &host{t: t, account: a, dir: dir, cluster: "gossip://" + servers.FreeAddr() + "?expect=1&patience=60s"}
}

func (h *host) write(name, content string) {
	h.t.Helper()
	path := filepath.Join(h.dir, name)
	must(h.t, os.WriteFile(path, []byte(content), 0o755))
	must(h.t, os.Chmod(path, 0o755))
}

func (h *host) read(path string) string {
	h.t.Helper()
	content, err := os.ReadFile(path)
	must(h.t, err)
	return string(content)
}

// process is a program or a node. Whatever it leaves behind ends with the sandbox.
type process struct {
	*host
	cmd            *exec.Cmd
	exited         chan struct{}
	stdout, stderr string // paths
}

// start starts a command in a session of its own, as cron and systemd do.
func (h *host) start(args ...string) *process {
	h.t.Helper()
	stdout, err := os.CreateTemp(h.dir, "stdout")
	must(h.t, err)
	stderr, err := os.CreateTemp(h.dir, "stderr")
	must(h.t, err)

	cmd := exec.Command("sh", slices.Concat([]string{"-c", unitSettings, "sh"}, h.account.wrapper, args)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = h.dir, stdout, stderr
	cmd.Env = []string{
		"PATH=" + bin + ":/usr/sbin:/usr/bin", "HOME=" + h.dir, "CGROUP=" + h.cgroup, "HIGHLANDER_CLUSTER=" + h.cluster,
		"XDG_STATE_HOME=" + os.DevNull, "CLASSPATH=" + bin, "JAVA_TOOL_OPTIONS=-XX:-UsePerfData", // or Java leaves files in /tmp
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	must(h.t, cmd.Start())
	must(h.t, stdout.Close())
	must(h.t, stderr.Close())

	p := &process{host: h, cmd: cmd, exited: make(chan struct{}), stdout: stdout.Name(), stderr: stderr.Name()}
	go func() {
		_ = cmd.Wait() // wait returns the exit code
		close(p.exited)
	}()
	h.t.Cleanup(func() {
		if h.t.Failed() {
			h.t.Logf("%q has printed:\n%s%s", args, p.output(), p.log())
		}
		// SIGKILL would leave a node's cgroups behind. A second SIGTERM ends its drain.
		await(h.t, "the process to stop", func() bool {
			_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited
			return p.hasExited()
		})
	})
	return p
}

func (p *process) output() string { return p.read(p.stdout) }
func (p *process) log() string    { return p.read(p.stderr) }

// terminate sends SIGTERM to the process group.
func (p *process) terminate() { must(p.t, syscall.Kill(-p.cmd.Process.Pid, syscall.SIGTERM)) }

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// wait returns the exit code as a shell reports it.
func (p *process) wait() int {
	p.t.Helper()
	await(p.t, "the process to exit", p.hasExited)
	if status := p.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal())
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) awaitOutput(text string) {
	p.t.Helper()
	await(p.t, "the output "+text, func() bool { return p.hasExited() || strings.Contains(p.output(), text) })
	if !strings.Contains(p.output(), text) {
		p.t.Fatalf("the process has exited without the output %q", text)
	}
}

// awaitLog waits for a line of the log that has all the texts, and returns it.
func (p *process) awaitLog(texts ...string) (line string) {
	p.t.Helper()
	await(p.t, fmt.Sprintf("a log line with %q", texts), func() bool {
		for line = range strings.Lines(p.log()) {
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
				return true
			}
		}
		return false
	})
	return line
}

// run runs a script that must succeed, and returns its output.
func (h *host) run(script string) string {
	h.t.Helper()
	p := h.start("sh", "-ec", script)
	if code := p.wait(); code != 0 {
		h.t.Fatalf("the script has exited with %d", code)
	}
	return p.output()
}

// startSSHD starts a server on loopback, on which "ssh -F ssh_config server" logs in as other.
func (h *host) startSSHD() {
	h.t.Helper()
	addr := servers.FreeAddr()
	ip, port, err := net.SplitHostPort(addr)
	must(h.t, err)
	h.run(`ssh-keygen -q -t ed25519 -N '' -f key; chmod 644 key.pub; echo "server $(cat key.pub)" >known_hosts`)
	h.write("ssh_config", strings.Join([]string{
		"HostName " + ip, "Port " + port, "User other", "BatchMode yes", "IdentityFile key",
		"HostKeyAlias server", "UserKnownHostsFile known_hosts", "ControlPath master",
	}, "\n"))
	h.write("sshd_config", strings.Join([]string{
		"ListenAddress " + addr, "HostKey " + h.dir + "/key", "PidFile none", "StrictModes no",
		"AllowUsers other", "AuthenticationMethods publickey", "AuthorizedKeysFile " + h.dir + "/key.pub",
	}, "\n"))

	server := &host{t: h.t, account: root, dir: h.dir}
	server.start("/usr/sbin/sshd", "-D", "-e", "-f", "sshd_config").awaitLog("Server listening")
}

// job is a line of a crontab that runs only when it is triggered.
type job struct{ id, flags, script string }

// startCron starts a node with the crontab "test". Its output is the output of the jobs.
func (h *host) startCron(jobs ...job) *process {
	h.t.Helper()
	var crontab strings.Builder
	for _, j := range jobs {
		h.write(j.id+".sh", j.script)
		fmt.Fprintf(&crontab, "# id: %s\n# highlander: --raw-output %s\n0 0 0 1 1 * 2099 exec sh -e %[1]s.sh\n", j.id, j.flags)
	}
	h.write("crontab", crontab.String())

	node := h.start("highlander", "cron", "--id", "test", "--file", "crontab", "--system=false", "--zone", "UTC", "--drain", "1h", "--shutdown", "1m", "--log-level", "debug")
	for _, j := range jobs {
		node.awaitLog(`msg="scheduler started"`, "id=test/"+j.id+" ")
	}
	return node
}

// ask runs a command of highlander that queries the cluster.
func (h *host) ask(args ...string) ([]byte, error) {
	return exec.Command(filepath.Join(bin, "highlander"), append(args, "--cluster", h.cluster)...).CombinedOutput()
}

// request triggers or stops a job.
func (h *host) request(action, id string) {
	h.t.Helper()
	h.awaitJob(id, "the job to be listed", func(cron.Status) bool { return true })
	if output, err := h.ask("cron", action, "test/"+id); err != nil {
		h.t.Fatalf("cron %s %s: %v\n%s", action, id, err, output)
	}
}

func (h *host) awaitJob(id, what string, done func(cron.Status) bool) cron.Status {
	h.t.Helper()
	var list struct{ Jobs []cron.Status }
	await(h.t, what, func() bool {
		output, err := h.ask("cron", "list", "--json", "test/"+id)
		if err != nil {
			return false
		}
		list.Jobs = nil
		must(h.t, json.Unmarshal(output, &list))
		return len(list.Jobs) == 1 && done(list.Jobs[0])
	})
	return list.Jobs[0]
}

// awaitResult returns the result of the nth run of a job, counted from 1.
func (h *host) awaitResult(id string, n int) cron.Result {
	h.t.Helper()
	results := h.awaitJob(id, "a result of "+id, func(s cron.Status) bool { return len(s.Results) >= n }).Results
	return results[len(results)-n]
}

func (h *host) wantOutcome(id string, n int, want cron.Outcome) {
	h.t.Helper()
	if got := h.awaitResult(id, n); got.Outcome != want {
		h.t.Fatalf("run %d of %s: got %+v, want the outcome %s", n, id, got, want)
	}
}
