package e2e

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal returns the two ends of a pseudo-terminal: what a person sits
// at, and what programs write to.
func openTerminal(t *testing.T, columns uint16) (person, program *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	must(t, err)
	t.Cleanup(func() { person.Close() })
	fd := int(person.Fd())
	must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	must(t, err)
	must(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	program, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	must(t, err)
	t.Cleanup(func() { program.Close() })
	return person, program
}

// As when its window is closed: nobody is left who could stop it. The command gets a SIGTERM,
// as with any other stop, and no SIGHUP.
func TestRunStopsWhenItsTerminalIsGone(t *testing.T) {
	t.Parallel()
	person, program := openTerminal(t, 80)
	p := prepareNode(t, patientAlone, "trap 'echo cleaned up; exit 0' TERM; echo up; while :; do sleep 1 & wait; done")
	p.cmd.Stdin = program
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.start()
	p.stdout.next("up")
	must(t, program.Close())
	must(t, person.Close())
	p.stderr.next("stopping at a signal", "hangup")
	p.stdout.next("cleaned up")
	p.exits(143)
}

// A SIGHUP alone is for the command, also in a terminal.
func TestRunPassesOnSIGHUPInATerminal(t *testing.T) {
	t.Parallel()
	_, program := openTerminal(t, 80)
	p := prepareNode(t, patientAlone, "trap 'echo got HUP' HUP; echo up with $(readlink /proc/$$/fd/0); while :; do sleep 1 & wait; done")
	p.cmd.Stdin = program
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.start()
	p.stdout.next("up with /dev/null") // only the foreground process group may read from a terminal
	p.signal(syscall.SIGHUP)
	p.stdout.next("got HUP")
	p.signal(syscall.SIGTERM)
	p.exits(128 + 15)
	if strings.Contains(p.stderr.all(), "hangup") {
		t.Error("it took the signal for the end of its terminal")
	}
}

func TestTerminalOfAWorkerFollowsTheSizeOfHighlanders(t *testing.T) {
	t.Parallel()
	person, program := openTerminal(t, 80)
	p := prepareWorker(t, patientAlone, "trap 'stty size <&2' WINCH; stty size <&2; while :; do sleep 1 & wait; done")
	p.cmd.Stdin, p.cmd.Stderr = program, program
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.start()
	p.stdout.next("24 80")
	must(t, unix.IoctlSetWinsize(int(person.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 132}))
	p.stdout.next("50 132")
}

func TestHelpIsWrappedToTheTerminal(t *testing.T) {
	t.Parallel()
	person, program := openTerminal(t, 30)
	p := prepare(t) // without a command, the help goes to standard error
	p.cmd.Stderr = program
	p.start()
	p.exits(2)
	must(t, program.Close())

	line, err := bufio.NewReader(person).ReadString('\n')
	must(t, err)
	if got, want := strings.TrimSpace(line), "Run a program on one of your"; got != want {
		t.Errorf("the help begins with the line %q, want %q", got, want)
	}
}
