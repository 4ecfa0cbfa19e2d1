package postgres_test

import (
	"testing"

	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
	"highlander/postgres"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	server := sharedServer(t)
	t.Run("listening", func(t *testing.T) { churn.Test(t, postgres.Open, inSchema(server.URL(), newSchema())) })
	t.Run("polling", func(t *testing.T) { churn.Test(t, postgres.Open, inSchema(server.URL(), newSchema())+"&poll=250ms") })
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	server := sharedServer(t)
	t.Run("listening", func(t *testing.T) { churn.TestPurge(t, postgres.Open, inSchema(server.URL(), newSchema())) })
	t.Run("polling", func(t *testing.T) {
		churn.TestPurge(t, postgres.Open, inSchema(server.URL(), newSchema())+"&poll=250ms")
	})
}
