//go:build soak

package suite

// Which check runs.
const (
	CI   = true // the check of CI, or the soak check
	Soak = true
)
