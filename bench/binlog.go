package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/test/servers"
)

// binlogSampleTime is a multiple of the renewal intervals of a holder and of a standby.
const binlogSampleTime = 30 * time.Second

// binlog returns a row for the growth of the binary log, with URL parameters or without.
func binlog(params string) measurement {
	title := "binary log of three idle nodes"
	if params != "" {
		title = "the same with `" + params + "`"
	}
	return measurement{name: "binlog", title: title, figure: binlogGrowth(params)}
}

// smallBinlog returns the parameters that docs/reference/servers.md offers to a privileged user.
func smallBinlog() string {
	if servers.IsMariaDB() {
		return "binlog_row_image=MINIMAL&binlog_annotate_row_events=0"
	}
	return "binlog_row_image=MINIMAL"
}

// binlogGrowth returns a figure: how fast the binary log grows while three nodes compete for one
// id. It starts a server that has one. With params, the nodes connect as root, who may set them.
func binlogGrowth(params string) figure {
	return func(ctx context.Context, _ *server) (_ string, err error) {
		s, err := servers.StartMySQL("--log-bin=binlog")
		if err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, s.Close()) }()
		root, err := sql.Open("mysql", s.AdminDSN())
		if err != nil {
			return "", err
		}
		defer func() { _ = root.Close() }()

		url := s.URL()
		if params != "" {
			url = "mysql://root@/" + servers.MySQLDatabase + "?socket=" + s.Socket() + "&" + params
		}
		g := newGroup(ctx)
		defer g.close()
		id, started := newIDs(1)[0], make(chan struct{})
		for range 3 {
			g.start(url, announce(started), id)
		}
		if err := g.await(started, 1); err != nil {
			return "", err
		}

		var bytes, queries [2]int64
		for i, pause := range []time.Duration{settleTime, binlogSampleTime} {
			if !retry.Sleep(g.ctx, pause) {
				return "", context.Cause(g.ctx)
			}
			if bytes[i], err = binlogSize(s); err != nil {
				return "", err
			}
			if err := root.QueryRowContext(ctx, "show global status like 'Questions'").Scan(new(string), &queries[i]); err != nil {
				return "", err
			}
		}
		seconds := binlogSampleTime.Seconds()
		return fmt.Sprintf("%.0f MB a day, %.1f queries a second",
			float64(bytes[1]-bytes[0])/seconds*86400/1e6, float64(queries[1]-queries[0])/seconds), nil
	}
}

func binlogSize(s *servers.MySQL) (size int64, err error) {
	files, err := os.ReadDir(s.File("data"))
	for _, file := range files {
		if info, err := file.Info(); err == nil && strings.HasPrefix(file.Name(), "binlog.0") {
			size += info.Size()
		}
	}
	return size, err
}
