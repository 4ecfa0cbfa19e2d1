package mysql_test

import (
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// MariaDB logs the text of each statement next to its rows, unless the user has a special privilege.
func TestARenewalIsAShortStatementInTheBinaryLog(t *testing.T) {
	t.Parallel()
	if !servers.IsMariaDB() {
		t.Skip("MySQL logs only the rows")
	}
	server := startServer(t, "--log-bin=binlog")
	acquire(t, openNode(t, server.URL()+"?name=web"), "job")
	root := openDB(t, server.AdminDSN())

	var renewal string
	eventually(t, "a renewal is logged", func() bool {
		time.Sleep(100 * time.Millisecond)
		rows, err := root.QueryContext(t.Context(), "show binlog events")
		must(t, err)
		for rows.Next() {
			var ignored any
			var info string
			must(t, rows.Scan(&ignored, &ignored, &ignored, &ignored, &ignored, &info))
			if strings.HasPrefix(info, "update") && !strings.Contains(info, " or ") {
				renewal = info
			}
		}
		must(t, rows.Err())
		return renewal != ""
	})
	if len(renewal) > 720 {
		t.Errorf("a renewal has %d bytes: %s", len(renewal), renewal)
	}
}
