package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"highlander/postgres"
)

func TestPostgresConnectionStringsAreAccepted(t *testing.T) {
	for text, shown := range map[string]string{
		"host=db port=5432 dbname=jobs password='x://s3cret' schema=mine": "postgres://db:5432/jobs",
		"postgresql://app:s3cret?a^b@db/jobs?schema=mine":                 "postgresql://db/jobs",
	} {
		if got := command(t, "schema", "--cluster", text); got != postgres.Schema("mine") {
			t.Errorf("for %s, schema prints\n%s", text, got)
		}
		if got := withoutSecrets(text); got != shown {
			t.Errorf("%s is shown as %s, want %s", text, got, shown)
		}
	}
}

func TestTypoInAPostgresConnectionStringIsAUsageError(t *testing.T) {
	for _, text := range []string{"host=db password=s3cret shema=mine", "postgres://app:s3cret@db/jobs?shema=mine"} {
		var log bytes.Buffer
		code := execute([]string{"schema", "--cluster", text}, io.Discard, &log)
		if code != exitUsage || !strings.Contains(log.String(), `unknown parameter "shema"`) || strings.Contains(log.String(), "s3cret") {
			t.Errorf("%s exits with %d and says %q", text, code, log.String())
		}
	}
}
