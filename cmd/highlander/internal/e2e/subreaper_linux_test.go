package e2e

import (
	"errors"
	"log"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

func init() {
	roles["no-subreaper"] = func() { execWithout(unix.SYS_PRCTL, unix.PR_SET_CHILD_SUBREAPER) } // as under QEMU
	roles["no-netlink"] = func() { execWithout(unix.SYS_SOCKET, unix.AF_NETLINK) }              // as under RestrictAddressFamilies=
}

// execWithout executes the process's arguments, and refuses them a system call with the given first argument.
func execWithout(call, argument uint32) {
	const number, firstArgument = 0, 16 // offsets in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: number},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: firstArgument},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: argument, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	runtime.LockOSThread() // a filter belongs to its thread
	err := errors.Join(os.Unsetenv(roleEnv), unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		err = errno
	}
	if err == nil {
		err = syscall.Exec(os.Args[1], os.Args[1:], os.Environ())
	}
	log.Fatal(err)
}

func (p *process) withoutSubreaper() *process {
	p.cmd.Env = append(p.cmd.Env, roleEnv+"=no-subreaper")
	return p.under(os.Args[0])
}

// stubbornChild prints the PID of the main process. It has a descendant that only SIGKILL ends, in the
// process group that timeout creates.
const stubbornChild = `timeout 1000 sh -c 'trap "" TERM; echo $0; exec sleep 1000' $$ & wait`

func TestSessionIsStoppedWithoutASubreaper(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(p *process, main proc.Process){
		"highlander is stopped": func(p *process, _ proc.Process) { p.signal(syscall.SIGTERM) },
		"highlander is killed":  func(p *process, _ proc.Process) { p.signal(syscall.SIGKILL) },
		"the guard is killed":   func(p *process, main proc.Process) { killAtOnce(p.t, main.Parent) },
		"the command is killed": func(p *process, main proc.Process) { killAtOnce(p.t, main.PID) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pulse := newPulse(t)
			p := prepareNode(t, patientAlone, `exec 9>"$PULSE"; `+stubbornChild, "--shutdown", "100ms", "--restart", "no").withoutSubreaper()
			p.cmd.Env = append(p.cmd.Env, "PULSE="+pulse.path)
			p.start()
			p.stderr.next("level=WARN", "daemons escape", "become a subreaper: invalid argument")
			p.stderr.next("command started")
			pid, err := strconv.Atoi(p.stdout.next())
			must(t, err)
			main, _ := proc.Read(pid)

			end(p, main)
			pulse.stops()
		})
	}
}

// "docker exec" into a container that runs "sleep infinity".
func TestZombiesDoNotHoldUpACommandWithoutASubreaper(t *testing.T) {
	t.Parallel()
	container := []string{"unshare", "--pid", "--fork", "--mount-proc", "--kill-child"}
	suite.Need(t, "pid-namespace", exec.Command(container[0], append(container[1:], "true")...).Run())
	p := prepareNode(t, patientAlone, `sleep 1000 & exit 3`, "--restart", "no").withoutSubreaper()
	p.inShell(`("$@"; echo "exited with $?") & exec sleep 1000`).under(container...).start()
	p.stdout.next("exited with 3")
}

func TestCrontabRunsWithoutASubreaper(t *testing.T) {
	t.Parallel()
	p := prepare(t, "cron", "--cluster", patientAlone, "--id", "job", "--schedule", "@every 1s", "--timeout", "2s", "--", "sh", "-c", "sleep 1000 &")
	p.withoutSubreaper().start()
	p.stderr.nextEach("run succeeded", "the background processes of a run were stopped")
	if n := p.stderr.count("daemons escape"); n != 1 {
		t.Errorf("the log has the warning %d times", n)
	}
}
