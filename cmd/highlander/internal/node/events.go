package node

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"time"

	"highlander"
)

// EventLine is a line of the file of --events.
type EventLine struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"`
	ID    string    `json:"id"`
	Node  string    `json:"node"`
	Token uint64    `json:"token,omitempty"`
	Cause string    `json:"cause,omitempty"`
}

// EventFile is the file of --events. It stays open until the process ends.
type EventFile struct {
	file *os.File
	log  *slog.Logger
}

// OpenEventFile opens the file for appending, and creates it if necessary. Other users cannot read
// a new file, because errors may contain the output of a check.
func OpenEventFile(path string, log *slog.Logger) (*EventFile, error) {
	// Opening a FIFO for writing only would block until it has a reader.
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("--events: %w", err)
	}
	return &EventFile{file: file, log: log}, nil
}

// Write appends an event. It logs its errors.
func (f *EventFile) Write(e highlander.Event) {
	line := EventLine{Time: e.Time, Event: e.Kind.String(), ID: e.ID, Node: e.Node, Token: e.Token}
	if e.Err != nil {
		line.Cause = e.Err.Error()
	}
	if err := json.NewEncoder(f.file).Encode(line); err != nil {
		f.log.Error("cannot write an event", "file", f.file.Name(), "error", err)
	}
}
