package hooks

import "time"

// The limits of [RecoveryTime].
const (
	MinRecoveryTime = 10 * time.Second
	MaxRecoveryTime = 10 * time.Minute
)

// RecoveryTime returns how long a child has to be healthy for its consecutive failures to be over,
// if the failed runs have lasted for up to failedRun. It decides what users are shown and told, and
// has no effect on restarts.
func RecoveryTime(failedRun time.Duration) time.Duration {
	return max(MinRecoveryTime, 2*min(failedRun, MaxRecoveryTime/2))
}
