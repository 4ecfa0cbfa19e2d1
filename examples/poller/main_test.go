package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func TestNextReplicaContinuesAtTheCursor(t *testing.T) {
	slog.SetLogLoggerLevel(slog.LevelError)
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "events")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(10 * pollInterval)
		}
		write("")

		c, handled := highlandertest.New(), make(chan string, 100)
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		stops := map[string]func(){}
		for _, name := range []string{"a", "b", "c"} {
			ctx, stop := context.WithCancel(t.Context())
			stops[name] = stop
			child := &poller{path: path, handle: func(line string) {
				if handled <- name + line; line == "2\n" { // a shutdown between the work and the save
					stop()
					time.Sleep(time.Second)
				}
			}}
			serving.Go(func() {
				_ = highlander.Serve(ctx, c.Node(name), "poller", child.Serve)
			})
			synctest.Wait()
		}

		write("1\n2\n3\n4")
		c.Crash("b")
		stops["b"]()
		synctest.Wait()
		write("1\n2\n3\n44\n")

		got := ""
		for len(handled) > 0 {
			got += <-handled
		}
		if want := "a1\na2\nb3\nc44\n"; got != want {
			t.Errorf("the replicas have handled %q, want %q", got, want)
		}
	})
}
