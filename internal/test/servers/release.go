package servers

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// releaseEnv names the release that one kind of server must have, as in "postgres=14.1".
const releaseEnv = "HIGHLANDER_TEST_RELEASE"

var releaseNumber = regexp.MustCompile(`(?: |v=?)(\d+(?:\.\d+)+)`)

// wantedRelease returns the release that a kind of server must have, or "" if any will do.
func wantedRelease(kind string) string {
	if release, ok := strings.CutPrefix(os.Getenv(releaseEnv), kind+"="); ok {
		return release
	}
	return ""
}

// checkRelease returns an error if a server's program is not the wanted release.
func checkRelease(kind, program string) error {
	want := wantedRelease(kind)
	if want == "" {
		return nil
	}
	out, err := exec.Command(program, "--version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s --version: %w: %s", program, err, out)
	}
	if found := releaseNumber.FindSubmatch(out); found == nil || string(found[1]) != want {
		return fmt.Errorf("%s asks for %s %s, but %s is %q", releaseEnv, kind, want, program, out)
	}
	return nil
}
