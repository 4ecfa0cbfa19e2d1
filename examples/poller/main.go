// Command poller follows a file, which stands for an API or an outbox table, and prints each new
// line. One of its replicas polls. Its cursor is in the checkpoint, so the next one continues there.
//
// It handles a line first and saves the cursor afterwards, so a crash in between repeats that line.
// The cursor outlasts a stop of all replicas, in the default state folder: see gossip.Config.State.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"highlander"
	"highlander/gossip"
)

const (
	pollInterval = time.Second
	saveTimeout  = 3 * time.Second // less than highlander.DefaultShutdown
)

func main() {
	file := flag.String("file", "events.txt", "the file to follow")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	cluster, err := gossip.Join(ctx, gossip.Config{})
	if err != nil {
		log.Fatal(err)
	}

	child := &poller{path: *file, handle: func(line string) { fmt.Print("event ", line) }}
	err = highlander.Wrap(cluster, highlander.ChildSpec{ID: "poller", Service: child}, highlander.WithBackoff(30*time.Second)).Serve(ctx)
	_ = cluster.Close()
	if !errors.Is(err, highlander.ErrShutdown) {
		log.Fatal(err)
	}
}

// poller is the child. Its cursor is the offset of the first line that was not handled.
type poller struct {
	path   string
	handle func(line string)
}

// Serve implements highlander.Service. After an error it is started again, and loads the cursor.
func (p *poller) Serve(ctx context.Context) error {
	cursor, err := loadCursor(ctx)
	if err != nil {
		return err
	}
	for {
		if cursor, err = p.poll(ctx, cursor); err != nil {
			return err
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return nil
		}
	}
}

// poll handles the complete lines from cursor on, and returns the new cursor.
func (p *poller) poll(ctx context.Context, cursor int64) (int64, error) {
	file, err := os.Open(p.path)
	if err != nil {
		return cursor, err
	}
	defer func() { _ = file.Close() }()
	if _, err := file.Seek(cursor, io.SeekStart); err != nil {
		return cursor, err
	}

	for lines := bufio.NewReader(file); ctx.Err() == nil; {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return cursor, err
		}
		p.handle(line)
		cursor += int64(len(line))
		if err := saveCursor(ctx, cursor); err != nil {
			return cursor, err
		}
	}
	return cursor, nil
}

func loadCursor(ctx context.Context) (int64, error) {
	lease, _ := highlander.FromContext(ctx)
	data, err := lease.Load(ctx)
	if err != nil || len(data) == 0 {
		return 0, err
	}
	return strconv.ParseInt(string(data), 10, 64)
}

// saveCursor also saves after the child was told to stop, so that a deploy repeats no line.
func saveCursor(ctx context.Context, cursor int64) error {
	lease, _ := highlander.FromContext(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	return lease.Save(ctx, strconv.AppendInt(nil, cursor, 10))
}
