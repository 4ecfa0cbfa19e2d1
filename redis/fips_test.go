//go:build unix

package redis_test

import (
	"testing"

	"highlander/internal/test/suite"
)

func TestLeasesInFIPSMode(t *testing.T) {
	t.Parallel()
	suite.InFIPSMode(t, func() { handOver(t, url(startServer(t).addr(), "highlander")) })
}
