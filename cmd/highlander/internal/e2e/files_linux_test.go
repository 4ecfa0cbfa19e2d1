package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestCommandIsNotRestartedOnWhatIsLeftOfItsInput(t *testing.T) {
	t.Parallel()
	_, err := exec.LookPath("bash")
	suite.Need(t, "bash", err)
	script := writeFile(t, "script", "skipped\necho ran; exit 3\n", 0o644)
	for name, c := range map[string]struct {
		shell string // "$@" is highlander run with its flags
		runs  int
	}{
		"pipe":                     {shell: `echo 'echo ran; exit 3' | "$@" -- sh`, runs: 1},
		"pipe with back-off":       {shell: `echo 'echo ran; exit 3' | "$@" --backoff 1s --when-done hold -- sh`, runs: 1},
		"pipe that is half read":   {shell: `printf 'echo ran; exit 3\nexit 0\n' | "$@" -- bash`, runs: 1},
		"endless pipe":             {shell: `yes | "$@" -- sh -c 'read line; echo ran; exit 3'`, runs: 4},
		"process substitution":     {shell: `"$@" -- sh <(echo 'echo ran; exit 3')`, runs: 1},
		"pipe that is not read":    {shell: `echo x | "$@" -- sh -c 'echo ran; exit 3'`, runs: 4},
		"empty pipe":               {shell: `true | "$@" -- sh -c 'cat; echo ran; exit 3'`, runs: 4},
		"stream, --restart always": {shell: `yes | "$@" --restart always -- sh -c 'read line; echo ran; exit 3'`, runs: 4},
		"file is rewound":          {shell: `{ read first; "$@" -- sh; } <` + script, runs: 4},
		"other file is rewound":    {shell: `{ read first <&3; "$@" -- sh -c 'sh <&3'; } 3<` + script, runs: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, "run", "--id", "x", "--cluster", patientAlone).under("bash", "-c", c.shell, "bash")
			p.start()
			p.exits(3)
			// On a slow machine the restarts take more than 5 s, and more of them are allowed.
			if got := p.stdout.count("ran"); got < c.runs || c.runs == 1 && got > 1 {
				t.Errorf("it ran %d times, want %d", got, c.runs)
			}
			if strings.Contains(p.stderr.all(), "skipped") {
				t.Error("the file was rewound too far")
			}
		})
	}
}

func TestInputThatArrivesWhileTheCommandRunsCountsAsRead(t *testing.T) {
	t.Parallel()
	p := prepareNode(t, patientAlone, "echo up; cat >/dev/null; exit 3")
	in, err := p.cmd.StdinPipe()
	must(t, err)
	p.start()
	p.stdout.next("up")
	_, err = io.WriteString(in, "late\n")
	must(t, err)
	must(t, in.Close())
	p.exits(3)
	p.mustHavePrinted("up\n")
}

func TestInterruptedCommandIsNotRunAgainOnAPipeThatItHasRead(t *testing.T) {
	t.Parallel()
	p := prepareNode(t, patientAlone, "read line || exit 0; cat; echo up"+idle)
	p.cmd.Stdin = strings.NewReader("once\n")
	p.start()
	p.stdout.next("up")
	must(t, syscall.Kill(guardOf(t, p), syscall.SIGKILL))
	p.exits(1)
	p.stderr.has("cannot be run again: it has read from standard input")
}

func TestInterruptedCommandContinuesAStream(t *testing.T) {
	t.Parallel()
	p := prepareNode(t, patientAlone, `echo up; while read line; do echo "got $line"; done`)
	in, err := p.cmd.StdinPipe()
	must(t, err)
	p.start()
	p.stdout.next("up")
	_, err = io.WriteString(in, "one\n")
	must(t, err)
	p.stdout.next("got one")

	must(t, syscall.Kill(guardOf(t, p), syscall.SIGKILL))
	p.stdout.next("up")
	_, err = io.WriteString(in, "two\n")
	must(t, err)
	p.stdout.next("got two")
	must(t, in.Close())
	p.exits(0)
}

func TestCommandInheritsDescriptorsUnderTheirNumbers(t *testing.T) {
	t.Parallel()
	const script = "cat /dev/fd/3 /dev/fd/5 /dev/fd/63; ls /proc/$$/fd; echo end"
	p := prepareNode(t, patientAlone, script, "--only-if", "! test -e /dev/fd/3") // checks get none
	p.cmd.ExtraFiles = make([]*os.File, 61)
	for fd, text := range map[int]string{3: "three\n", 5: "five\n", 63: "sixty-three\n"} {
		file, err := os.Open(writeFile(t, "file", text, 0o644))
		must(t, err)
		defer func() { _ = file.Close() }()
		p.cmd.ExtraFiles[fd-3] = file
	}
	direct := exec.Command("sh", "-c", script)
	direct.ExtraFiles = p.cmd.ExtraFiles
	want, err := direct.Output()
	must(t, err)

	p.start()
	p.exits(0)
	p.stdout.next("sixty-three")
	p.mustHavePrinted(string(want))
}

func TestActivatedSocketGoesToTheCommand(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = ln.Close() }()
	socket, err := ln.(*net.TCPListener).File()
	must(t, err)
	defer func() { _ = socket.Close() }()

	// The first run fails: a restart gets the socket, too.
	failed := newMarker(t)
	p := prepareNode(t, patientAlone, failed.isSet()+" || { touch "+failed.path+`; exit 1; }
		echo "pid $$"; echo "listen-pid $LISTEN_PID"; echo "$LISTEN_FDS $(readlink /proc/$$/fd/3)"; exec sleep 1000`)
	p.inShell(`LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"`)
	p.cmd.ExtraFiles = []*os.File{socket}
	p.start()
	pid := numberAfter(t, p, "pid")
	if got := numberAfter(t, p, "listen-pid"); got != pid {
		t.Errorf("LISTEN_PID is %d in process %d", got, pid)
	}
	var stat unix.Stat_t
	must(t, unix.Fstat(int(socket.Fd()), &stat))
	p.stdout.next(fmt.Sprintf("1 socket:[%d]", stat.Ino))

	// The kernel still ends a command whose guard and highlander are killed together.
	both := []int{guardOf(t, p), p.cmd.Process.Pid}
	must(t, servers.Freeze(both...))
	for _, pid := range both {
		must(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	p.exits(-1)
}

func TestStandbyRunsWhatWasDeployedWhileItWaited(t *testing.T) {
	t.Parallel()
	release := func(t *testing.T, dir, version string) {
		writeScript(t, dir+"/app", `echo "program `+version+`, directory $(cat version)"`)
		must(t, os.WriteFile(dir+"/version", []byte(version), 0o644))
	}
	switchLink := func(t *testing.T, root string) {
		release(t, root+"/v2", "2")
		must(t, os.Symlink("v2", root+"/next"))
		must(t, os.Rename(root+"/next", root+"/current"))
	}
	for name, c := range map[string]struct {
		command string // run in ROOT/current, which links to ROOT/v1
		deploy  func(t *testing.T, root string)
		want    string
	}{
		"link switched, relative path": {"./app", switchLink, "program 2, directory 2"},
		"link switched, absolute path": {"ROOT/current/app", switchLink, "program 2, directory 2"},
		"link switched, in PATH":       {"app", switchLink, "program 2, directory 2"},
		"directory replaced": {"./app", func(t *testing.T, root string) {
			must(t, os.RemoveAll(root+"/v1"))
			release(t, root+"/v1", "2")
		}, "program 2, directory 2"},
		"directory renamed": {"./app", func(t *testing.T, root string) {
			must(t, os.Rename(root+"/v1", root+"/moved"))
		}, "program 1, directory 1"},
		"program replaced": {"./app", func(t *testing.T, root string) {
			release(t, root+"/v2", "2")
			must(t, os.Rename(root+"/v2/app", root+"/v1/app"))
		}, "program 2, directory 1"},
		"program installed earlier in PATH": {"app", func(t *testing.T, root string) {
			release(t, root+"/bin", "2")
		}, "program 2, directory 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			release(t, root+"/v1", "1")
			must(t, os.Symlink("v1", root+"/current"))
			first, second := patientPair(t)
			holder := startNode(t, first, forever)
			holder.stdout.next("runs on")

			standby := prepare(t, "run", "--id", "hello", "--cluster", second, "--", strings.Replace(c.command, "ROOT", root, 1))
			standby.cmd.Path, _ = filepath.Abs(standby.cmd.Path)
			standby.cmd.Env = append(standby.cmd.Env, "ROOT="+root)
			standby.inShell(`cd "$ROOT/current"; PATH="$ROOT/bin:$ROOT/current:$PATH" exec "$@"`).start()
			standby.stderr.next("another node holds the id")

			c.deploy(t, root)
			holder.signal(syscall.SIGTERM)
			standby.exits(0)
			standby.mustHavePrinted(c.want + "\n")
		})
	}
}

func TestCrontabCommandsChecksAndMessagesFollowTheLink(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for _, version := range []string{"1", "2", "3"} {
		dir := root + "/v" + version
		writeScript(t, dir+"/job", `echo "crontab $1, program `+version+`."; test ! -e fails`)
		writeScript(t, dir+"/ok", "touch "+root+"/checked"+version)
		writeScript(t, dir+"/tell", "touch "+root+"/told"+version)
		writeScript(t, dir+"/bin/only"+version, "")
		text := "# id: job\n@every 1s ./job " + version + "\nPATH=bin\n@yearly only" + version + "\n"
		must(t, os.WriteFile(dir+"/crontab", []byte(text), 0o600))
	}
	must(t, os.WriteFile(root+"/v3/fails", nil, 0o600))
	must(t, os.Symlink("v1", root+"/current"))
	p := prepare(t, "cron", "--id", "shop", "--file", "crontab", "--cluster", patientAlone, "--only-if", "./ok", "--on-failure", "./tell")
	p.cmd.Path, _ = filepath.Abs(p.cmd.Path)
	p.cmd.Env = append(p.cmd.Env, "ROOT="+root)
	p.inShell(`cd "$ROOT/current"; exec "$@"`).start()
	p.stderr.next("job output", "crontab 1, program 1.")

	must(t, os.Symlink("v2", root+"/next"))
	must(t, os.Rename(root+"/next", root+"/current"))
	must(t, os.RemoveAll(root+"/v1"))
	p.stderr.next("the crontab was reloaded", "file=crontab ")
	p.stderr.next("job output", "crontab 2, program 2.")

	must(t, os.Remove(root+"/current"))
	p.signal(syscall.SIGUSR2)
	p.stderr.next("the crontab was reloaded")
	p.stderr.next("job output", "crontab 2, program 2.")

	must(t, os.Symlink("v3", root+"/current"))
	p.stderr.next("job output", "crontab 3, program 3.")
	pollUntil(t, "the check and the message of the new release", func() bool { return exists(root+"/checked3") && exists(root+"/told3") })
	if p.stderr.count("is not installed") > 0 {
		t.Errorf("the programs were looked for in another release:\n%s", p.stderr.all())
	}
}

func TestBrokenReleaseDoesNotSilenceItsMessage(t *testing.T) {
	t.Parallel()
	const fromFirstRelease = "sent a message from the first release"
	for name, c := range map[string]struct {
		flag, newScript string
		want            string // in the log
	}{
		"--notify fails":          {"--notify", "exit 1", fromFirstRelease},
		"--on-failure is missing": {"--on-failure", "", fromFirstRelease},
		"--on-failure fails":      {"--on-failure", "exit 1", "--on-failure has failed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			writeScript(t, root+"/v1/job", "echo first release")
			writeScript(t, root+"/v1/tell", "touch "+root+"/told")
			writeScript(t, root+"/v2/job", "exit 1")
			if c.newScript != "" {
				writeScript(t, root+"/v2/tell", c.newScript)
			}
			must(t, os.Symlink("v1", root+"/current"))
			p := prepare(t, "cron", "--id", "job", "--schedule", "@every 1s", "--cluster", patientAlone, c.flag, "./tell", "--", "./job")
			p.cmd.Path, _ = filepath.Abs(p.cmd.Path)
			p.cmd.Env = append(p.cmd.Env, "ROOT="+root)
			p.inShell(`cd "$ROOT/current"; exec "$@"`).start()
			p.stdout.next("first release")

			must(t, os.Symlink("v2", root+"/next"))
			must(t, os.Rename(root+"/next", root+"/current"))
			p.stderr.next(c.want)
			if isTold := exists(root + "/told"); isTold != (c.want == fromFirstRelease) {
				t.Errorf("the command of the first release has run: %t", isTold)
			}
		})
	}
}

func TestNotifyThatFailsByItselfRunsOnceForEachTry(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	writeScript(t, root+"/v1/job", "echo first release")
	writeScript(t, root+"/v2/job", "exit 1")
	writeScript(t, root+"/tell", "echo >>"+root+"/calls; exit 1")
	must(t, os.Symlink("v1", root+"/current"))
	p := prepare(t, "cron", "--id", "job", "--schedule", "@every 1s", "--cluster", patientAlone, "--notify", root+"/tell", "--", "./job")
	p.cmd.Path, _ = filepath.Abs(p.cmd.Path)
	p.cmd.Env = append(p.cmd.Env, "ROOT="+root)
	p.inShell(`cd "$ROOT/current"; exec "$@"`).start()
	p.stdout.next("first release")

	must(t, os.Symlink("v2", root+"/next"))
	must(t, os.Rename(root+"/next", root+"/current"))
	p.stderr.next("--notify has failed")
	if calls, err := os.ReadFile(root + "/calls"); len(calls) != 1 {
		t.Errorf("the first try has run the command %d times: %v", len(calls), err)
	}
}

func TestCrontabThatIsMountedByItselfAndReplacedIsStale(t *testing.T) {
	t.Parallel()
	suite.NeedCI(t)
	suite.Need(t, "mount-namespace", exec.CommandContext(t.Context(), "unshare", "--mount", "true").Run())
	const warning = "its mount still has the old file"
	for name, replace := range map[string]func(file string) error{
		"deleted":             os.Remove,
		"renamed to a backup": func(file string) error { return os.Rename(file, file+"~") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onHost, mounted := writeFile(t, "crontab", "@every 1s echo one\n", 0o600), writeFile(t, "my crontab", "", 0o600)
			url := deployEmbedded(t).url("a")
			p := prepare(t, "cron", "--id", "shop", "--file", mounted, "--cluster", url)
			p.under("unshare", "--mount", "sh", "-c", `mount --bind "$0" "$1" && shift && exec "$@"`, onHost, mounted).start()
			p.stderr.next("the crontab has a job")

			// Neither editing the file in place nor renaming its directory makes the mount stale.
			moved := filepath.Join(t.TempDir(), "moved")
			must(t, os.Rename(filepath.Dir(onHost), moved))
			onHost = filepath.Join(moved, "crontab")
			must(t, os.WriteFile(onHost, []byte("@every 1s echo two\n"), 0))
			p.stderr.next("the crontab was reloaded")
			if p.stderr.count(warning) > 0 {
				t.Errorf("a false alarm:\n%s", p.stderr.all())
			}

			must(t, replace(onHost))
			p.stderr.next(warning)
			awaitOutput(t, []string{"status", "--strict", "--cluster", url}, 0, "stale crontab", "mount the directory")
			p.signal(syscall.SIGUSR2)
			p.stderr.next(warning)
			p.stderr.next("job output", "line=two")
			if p.stderr.count("the crontab was reloaded") != 1 {
				t.Errorf("the old file counts as reloaded:\n%s", p.stderr.all())
			}
		})
	}
}

func TestFlagsAfterTheCommandAreItsOwn(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"echo a -v --id 7 --wait":                                    "a -v --id 7 --wait",
		"echo --cluster production":                                  "--cluster production",
		"-- echo --cluster nats://route":                             "--cluster nats://route",
		"--cluster " + patientAlone + " echo --cluster nats://route": "--cluster nats://route",
	} {
		p := prepare(t, words("run --id x "+line)...)
		p.cmd.Env = append(p.cmd.Env, clusterEnv+"="+patientAlone)
		p.start()
		p.exits(0)
		p.mustHavePrinted(want + "\n")
	}
}
