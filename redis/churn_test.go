//go:build unix

package redis_test

import (
	"testing"

	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
	"highlander/redis"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	churn.Test(t, redis.Open, patient(url(startServer(t).addr(), "highlander")))
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	churn.TestPurge(t, redis.Open, patient(url(startServer(t).addr(), "highlander")))
}
