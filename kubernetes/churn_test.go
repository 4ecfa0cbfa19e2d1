package kubernetes_test

import (
	"testing"

	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
	"highlander/kubernetes"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	n := newNamespace(t, sharedServer(t))
	churn.Test(t, kubernetes.Open, n.urlAt(n.addr()))
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	n := newNamespace(t, sharedServer(t))
	churn.TestPurge(t, kubernetes.Open, n.urlAt(n.addr()))
}
