package sqlstore_test

import (
	"fmt"
	"testing"

	"highlander/internal/stores/sqlstore"
	"highlander/internal/test/suite"
	"highlander/store"
)

// oneSession returns a table with one session. Its cursor finds the row only if isChanged is true.
func oneSession(epoch string, checksum int64, isChanged bool) (store.Record, func(sqlstore.Query) (sqlstore.Result, error)) {
	r := store.Record{Key: store.SessionPrefix + "a", Revision: fmt.Sprint(epoch, checksum), Value: "x"}
	return r, func(q sqlstore.Query) (sqlstore.Result, error) {
		result := sqlstore.Result{Digest: "same", Epoch: epoch, Sessions: sqlstore.Total{Count: 1, Sum: checksum}}
		if isChanged || q.Sessions == sqlstore.AllRows {
			result.Rows = []sqlstore.Row{{Record: r, Checksum: checksum}}
		}
		return result, nil
	}
}

func wantRead(t *testing.T, cache *sqlstore.Cache, want store.Record, run func(sqlstore.Query) (sqlstore.Result, error)) {
	t.Helper()
	snapshot, err := cache.Read("same", sqlstore.ChangedRows, sqlstore.NoRows, run)
	suite.Must(t, err)
	if len(snapshot.Records) != 1 || snapshot.Records[0] != want {
		t.Errorf("the snapshot has %v, want %v", snapshot.Records, want)
	}
}

func TestTheLateResultOfAnotherWatchDoesNotUndoAChange(t *testing.T) {
	var cache sqlstore.Cache
	older, readOlder := oneSession("first", 1, true)
	newer, readNewer := oneSession("first", 2, true)
	wantRead(t, &cache, older, func(q sqlstore.Query) (sqlstore.Result, error) {
		wantRead(t, &cache, newer, readNewer)
		return readOlder(q)
	})

	_, readIdle := oneSession("first", 2, false)
	wantRead(t, &cache, newer, readIdle)
}

func TestANewEpochReplacesRowsWithUnchangedChecksums(t *testing.T) {
	var cache sqlstore.Cache
	for _, epoch := range []string{"first", "second"} {
		want, read := oneSession(epoch, 1, false)
		wantRead(t, &cache, want, read)
	}
}
