//go:build unix

package nats_test

import (
	"testing"

	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
	"highlander/nats"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	churn.Test(t, nats.Open, url(startServer(t).addr, "churn"))
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	churn.TestPurge(t, nats.Open, url(startServer(t).addr, "churn"))
}
