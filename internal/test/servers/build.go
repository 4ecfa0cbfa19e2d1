package servers

import (
	"errors"
	"os"
)

// checkMayBuild returns an error if no server may be compiled. .ci/run demands that of the README's test command,
// because a newcomer would wait minutes for the build, and no check of imports sees it.
func checkMayBuild() error {
	if os.Getenv("HIGHLANDER_TEST_NO_BUILDS") != "" {
		return errors.New("the README's tests must not compile a server; call suite.Need first")
	}
	return nil
}
