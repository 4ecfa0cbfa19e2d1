package suite

import "os"

// A "highlander cron" or a Go program that a test or a benchmark starts must not write to the user's home, or
// find the records of another test there. With this value it has no default state folder. A test that needs the
// folder sets the variable for its own processes.
func init() {
	_ = os.Setenv("XDG_STATE_HOME", os.DevNull) // the name is valid
}
