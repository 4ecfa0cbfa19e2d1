package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
	"highlander/mysql"
	"highlander/postgres"
)

func TestPostgresConnectionStringsAreAccepted(t *testing.T) {
	for _, text := range []string{
		"host=db port=5432 dbname=jobs password='x://s3cret' schema=mine",
		"postgresql://app:s3cret?a^b@db/jobs?schema=mine",
	} {
		if got := command(t, "schema", "--cluster", text); got != postgres.Schema("mine") {
			t.Errorf("for %s, schema prints\n%s", text, got)
		}
	}
}

func TestTypoInAPostgresConnectionStringIsAUsageError(t *testing.T) {
	for _, text := range []string{"host=db password=s3cret shema=mine", "postgres://app:s3cret@db/jobs?shema=mine"} {
		var log bytes.Buffer
		code := execute([]string{"schema", "--cluster", text}, io.Discard, &log)
		if code != cli.ExitUsage || !strings.Contains(log.String(), `unknown parameter "shema"`) || strings.Contains(log.String(), "s3cret") {
			t.Errorf("%s exits with %d and says %q", text, code, log.String())
		}
	}
}

func TestSchemaPrintsTheSQL(t *testing.T) {
	if got := command(t, "schema", "--cluster", "postgres://db/jobs?schema=mine"); got != postgres.Schema("mine") {
		t.Errorf("it prints\n%s", got)
	}
	if got := command(t, "schema", "--cluster", "postgres://db/jobs"); got != postgres.Schema(postgres.DefaultSchema) {
		t.Errorf("it prints\n%s", got)
	}
	for _, url := range []string{"mysql://db/jobs?table=mine", "app@tcp(db)/jobs?table=mine"} {
		if got := command(t, "schema", "--cluster", url); got != mysql.Schema("mine") {
			t.Errorf("for %s it prints\n%s", url, got)
		}
	}
}
