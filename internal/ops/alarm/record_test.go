package alarm

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"reflect"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// loadCompressedRecord returns a pager that takes over a checkpoint of release 0.5, and that checkpoint. It
// has a sent notification for each of 30 failing jobs, which is too long for plain JSON. Never generate the
// file again: it stands for the data in users' clusters.
func loadCompressedRecord(t *testing.T) (*pager, []byte) {
	t.Helper()
	checkpoint, err := os.ReadFile("testdata/record-0.5.json.gz")
	suite.Must(t, err)

	ids := jobIDs(30)
	p := &pager{bench: newBench(t, ids...), refuses: func(Message) bool { return false }}
	p.failRun(ids...)
	p.now = p.now.Add(time.Hour) // the notifications were sent within minutes
	p.load(checkpoint)
	return p, checkpoint
}

func TestCompressedRecordOfRelease05IsContinued(t *testing.T) {
	p, _ := loadCompressedRecord(t)
	p.expect(time.Minute) // no message is repeated

	p.mend("job007")
	p.expect(time.Minute, "job007: recovered")
}

// After a rollback, the last release has to find the notifications.
func TestCompressedRecordKeepsItsFieldNames(t *testing.T) {
	p, stored := loadCompressedRecord(t)
	written, _ := p.encode()
	if got, want := readRecordFields(t, written), readRecordFields(t, stored); !reflect.DeepEqual(got, want) {
		t.Errorf("the record has\n%+v\nwant\n%+v", got, want)
	}
}

// recordFields has the fields that the last release reads from a record.
type recordFields struct {
	Incidents, Notices []struct {
		ID, Kind, Keys                        string
		Since, Count, Sent, RecoveryNotBefore int64
	}
}

func readRecordFields(t *testing.T, compressed []byte) (r recordFields) {
	t.Helper()
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	suite.Must(t, err)
	data, err := io.ReadAll(reader)
	suite.Must(t, err)
	suite.Must(t, json.Unmarshal(data, &r))
	return r
}
