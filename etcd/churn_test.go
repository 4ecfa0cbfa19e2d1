package etcd_test

import (
	"testing"

	"highlander/etcd"
	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	churn.Test(t, etcd.Open, startServer(t, 1).URL())
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	churn.TestPurge(t, etcd.Open, startServer(t, 1).URL())
}
