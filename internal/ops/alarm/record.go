package alarm

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"slices"

	"highlander"
)

// record is the checkpoint of the hidden lease.
//
// Without notifications it is a JSON array of the alerts, as in release 0.4. With notifications it is a JSON
// object, which is compressed with gzip if it is too long. Release 0.4 ignores a record that it cannot
// read, whereas it would send a recovery for any further element of the array. Likewise, release 0.5 would
// send a recovery for a warning among the notifications. It ignores the field of the warnings, and drops it.
type record struct {
	Alerts        []*alert               `json:"incidents"`
	Notifications []*notification        `json:"notices"`
	Warnings      []*warningNotification `json:"warnings,omitempty"`
}

// fit returns the checkpoint of a record, and the part of the record for which it has room: about 50
// open messages, and about 400 failing jobs. The next holder may repeat a message that is left out.
func (r record) fit() (checkpoint []byte, included record) {
	var parts [][]byte
	size := len("[")
	for _, a := range r.Alerts {
		part, err := json.Marshal(a)
		if grown := size + len(part) + len(","); err == nil && grown <= highlander.MaxCheckpointLen {
			parts, included.Alerts, size = append(parts, part), append(included.Alerts, a), grown
		}
	}

	for included.Notifications, included.Warnings = r.Notifications, r.Warnings; len(included.Notifications)+len(included.Warnings) > 0; {
		data, err := json.Marshal(included)
		if len(data) > highlander.MaxCheckpointLen {
			data = compress(data)
		}
		if err == nil && len(data) <= highlander.MaxCheckpointLen {
			return data, included
		}
		if len(included.Warnings) > 0 {
			included.Warnings = included.Warnings[:len(included.Warnings)*3/4]
		} else {
			included.Notifications = included.Notifications[:len(included.Notifications)*3/4]
		}
	}
	return slices.Concat([]byte("["), bytes.Join(parts, []byte(",")), []byte("]")), included
}

func compress(data []byte) []byte {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(data) // writes to a buffer do not fail
	_ = w.Close()
	return compressed.Bytes()
}

func parseRecord(checkpoint []byte) (r record, ok bool) {
	if compressed, err := gzip.NewReader(bytes.NewReader(checkpoint)); err == nil {
		if checkpoint, err = io.ReadAll(compressed); err != nil {
			return record{}, false
		}
	}
	ok = json.Unmarshal(checkpoint, &r.Alerts) == nil || json.Unmarshal(checkpoint, &r) == nil
	return r, ok && !slices.Contains(r.Alerts, nil) && !slices.Contains(r.Notifications, nil) && !slices.Contains(r.Warnings, nil)
}

// encode returns the checkpoint of the tracker, and what it has room for.
func (t *tracker) encode() (checkpoint []byte, included record) {
	return record{t.alerts, t.notifications, t.warnings.notifications}.fit()
}

// markStored records what the checkpoint has now.
func (t *tracker) markStored(stored record) {
	for _, a := range t.alerts {
		a.isStored = slices.Contains(stored.Alerts, a)
	}
	for _, n := range stored.Notifications {
		n.isLocal = false
	}
}

// load takes over a checkpoint. It replaces what this node has stored, since another node may have
// closed that. Without a readable checkpoint, this node's alerts and notifications remain.
func (t *tracker) load(checkpoint []byte) {
	t.isFirstWatcher = len(checkpoint) == 0

	stored, ok := parseRecord(checkpoint)
	if !ok {
		t.markStored(record{})
		return
	}

	t.dropStored()
	own := record{Alerts: t.alerts, Notifications: t.notifications}
	t.alerts, t.notifications, t.warnings.notifications = stored.Alerts, stored.Notifications, stored.Warnings
	t.markStored(stored)
	for _, a := range own.Alerts {
		if a.removeReported(t.hasAlert) {
			t.alerts = append(t.alerts, a)
		}
	}
	for _, n := range own.Notifications {
		if n.removeReported(t.hasNotification) {
			t.notifications = append(t.notifications, n)
		}
	}
}

// dropStored forgets what the next holder of the lease is responsible for.
func (t *tracker) dropStored() {
	t.alerts = slices.DeleteFunc(t.alerts, func(a *alert) bool { return a.isStored })
	t.notifications = slices.DeleteFunc(t.notifications, func(n *notification) bool { return !n.isLocal })
	t.warnings.notifications = nil
}
