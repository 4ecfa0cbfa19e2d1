package programs

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// binEnv passes bin to a test that runs again in the sandbox.
const binEnv = "HIGHLANDER_TEST_PROGRAMS"

var (
	prebuilt = flag.String("highlander", "", "the command to test, instead of this checkout's")
	must     = suite.Must

	bin       = os.Getenv(binEnv) // the directory with highlander and the programs of testdata
	inSandbox = bin != ""
)

func TestMain(m *testing.M) {
	suite.Parallel(8)
	if suite.Soak && !inSandbox {
		var err error
		if bin, err = os.MkdirTemp("", "highlander-programs-"); err != nil {
			panic(err)
		}
		defer func() { _ = os.RemoveAll(bin) }()

		highlander := []string{"go", "build", "-buildvcs=false", "-o", bin, "../../../cmd/highlander"}
		if *prebuilt != "" {
			highlander = []string{"cp", *prebuilt, filepath.Join(bin, "highlander")}
		}
		build(highlander...)
		build("go", "build", "-o", bin, "testdata/maxprocs.go")
		build("/usr/bin/javac", "-d", bin, "testdata/Probe.java")
		build("chmod", "-R", "a+rX", bin)
	}
	m.Run()
}

func build(args ...string) {
	if output, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%q: %v\n%s", args, err, output))
	}
}

// enterSandbox reports whether this process runs under sandbox.sh. If not, it runs the test again
// there, and the caller must return. The wrapper, if any, starts sandbox.sh.
func enterSandbox(t *testing.T, wrapper ...string) bool {
	t.Helper()
	if inSandbox {
		return true
	}
	suite.NeedSoak(t)
	suite.Need(t, "pid-namespace", exec.Command("unshare", "--mount", "--pid", "--fork", "true").Run())

	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	args := slices.Concat(wrapper, []string{
		"./sandbox.sh", os.Args[0], "-test.run=^" + t.Name() + "$/" + subtests, fmt.Sprint("-test.v=", testing.Verbose()),
	})
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = append(os.Environ(), binEnv+"="+bin)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	must(t, cmd.Run())
	return false
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(suite.Timeout); !done(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}
