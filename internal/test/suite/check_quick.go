//go:build !ci && !soak

package suite

// Which check runs.
const (
	CI   = false // the check of CI, or the soak check
	Soak = false
)
