package suite

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"
)

// InFIPSMode runs the body of a top-level test with GODEBUG=fips140=only. It runs the test again in a new
// process, because Go reads the setting only when a process starts.
func InFIPSMode(t *testing.T, body func()) {
	t.Helper()
	if fips140.Enforced() {
		body()
		return
	}
	NeedCI(t)
	test := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	test.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if output, err := test.CombinedOutput(); err != nil {
		t.Errorf("in FIPS 140-only mode: %v\n%s", err, output)
	}
}
