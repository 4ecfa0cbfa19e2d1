package servers

import (
	"errors"
	"os"
)

// checkMayBuild returns an error if HIGHLANDER_TEST_NO_BUILDS forbids compiling a server. The README's test
// command must not compile one, because a newcomer would wait minutes for the build. A check of imports cannot
// detect such a build, so .ci/run sets the variable when it runs that command.
func checkMayBuild() error {
	if os.Getenv("HIGHLANDER_TEST_NO_BUILDS") != "" {
		return errors.New("the README's tests must not compile a server; call suite.Need first")
	}
	return nil
}
