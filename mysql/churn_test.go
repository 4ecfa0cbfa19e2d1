package mysql_test

import (
	"testing"

	"highlander/internal/test/churn"
	"highlander/internal/test/suite"
	"highlander/mysql"
)

func TestRemovedJobsKeepOnlyTheirRecords(t *testing.T) {
	suite.NeedSoak(t)
	churn.Test(t, mysql.Open, sharedServer(t).URL()+"?table="+newTable())
}

func TestForgottenIDsArePurged(t *testing.T) {
	suite.NeedSoak(t)
	churn.TestPurge(t, mysql.Open, sharedServer(t).URL()+"?table="+newTable())
}
