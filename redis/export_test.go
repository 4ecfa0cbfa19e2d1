package redis

import (
	"testing"
	"time"

	"highlander/store"
)

// SetAnswerGrace changes answerGrace until the end of a test, which must not be parallel.
func SetAnswerGrace(t *testing.T, d time.Duration) {
	before := answerGrace
	answerGrace = d
	t.Cleanup(func() { answerGrace = before })
}

// SetDrainTime changes drainTime until the end of a test, which must not be parallel.
func SetDrainTime(t *testing.T, d time.Duration) {
	before := drainTime
	drainTime = d
	t.Cleanup(func() { drainTime = before })
}

// KnownReplicas returns how many replicas a node of Open has counted.
func KnownReplicas(t *testing.T, node *store.Cluster) int {
	found, _, _ := node.Store().(*redisStore).source.(*locator).locate(t.Context(), noSearch)
	return found.servers.replicas
}
