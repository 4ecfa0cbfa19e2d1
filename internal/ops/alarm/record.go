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
// Without notices it is a JSON array of the incidents, as in release 0.4. With notices it is a JSON
// object, which is compressed with gzip if it is too long. Release 0.4 ignores a record that it cannot
// read, whereas it would send a recovery for any further element of the array. Likewise, release 0.5 would
// send a recovery for a warning among the notices. It ignores the field of the warnings, and drops it.
type record struct {
	Incidents []*incident      `json:"incidents"`
	Notices   []*notice        `json:"notices"`
	Warnings  []*warningNotice `json:"warnings,omitempty"`
}

// fit returns the checkpoint of a record, and the part of the record for which it has room: about 50
// open messages, and about 400 failing jobs. The next holder may repeat a message that is left out.
func (r record) fit() (checkpoint []byte, included record) {
	var parts [][]byte
	size := len("[")
	for _, i := range r.Incidents {
		part, err := json.Marshal(i)
		if grown := size + len(part) + len(","); err == nil && grown <= highlander.MaxCheckpointLen {
			parts, included.Incidents, size = append(parts, part), append(included.Incidents, i), grown
		}
	}

	for included.Notices, included.Warnings = r.Notices, r.Warnings; len(included.Notices)+len(included.Warnings) > 0; {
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
			included.Notices = included.Notices[:len(included.Notices)*3/4]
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
	ok = json.Unmarshal(checkpoint, &r.Incidents) == nil || json.Unmarshal(checkpoint, &r) == nil
	return r, ok && !slices.Contains(r.Incidents, nil) && !slices.Contains(r.Notices, nil) && !slices.Contains(r.Warnings, nil)
}

// encode returns the checkpoint of the ledger, and what it has room for.
func (l *ledger) encode() (checkpoint []byte, included record) {
	return record{l.open, l.notices, l.warnings.notices}.fit()
}

// markStored records what the checkpoint has now.
func (l *ledger) markStored(stored record) {
	for _, i := range l.open {
		i.isStored = slices.Contains(stored.Incidents, i)
	}
	for _, n := range stored.Notices {
		n.isLocal = false
	}
}

// load takes over a checkpoint. It replaces what this node has stored, since another node may have
// closed that. Without a readable checkpoint, this node's incidents and notices remain.
func (l *ledger) load(checkpoint []byte) {
	l.isFirst = len(checkpoint) == 0

	stored, ok := parseRecord(checkpoint)
	if !ok {
		l.markStored(record{})
		return
	}

	l.dropStored()
	own := record{Incidents: l.open, Notices: l.notices}
	l.open, l.notices, l.warnings.notices = stored.Incidents, stored.Notices, stored.Warnings
	l.markStored(stored)
	for _, i := range own.Incidents {
		if i.remainsWithout(l.isOpen) {
			l.open = append(l.open, i)
		}
	}
	for _, n := range own.Notices {
		if n.remainsWithout(l.isNoticed) {
			l.notices = append(l.notices, n)
		}
	}
}

// dropStored forgets what the next holder of the lease is responsible for.
func (l *ledger) dropStored() {
	l.open = slices.DeleteFunc(l.open, func(i *incident) bool { return i.isStored })
	l.notices = slices.DeleteFunc(l.notices, func(n *notice) bool { return !n.isLocal })
	l.warnings.notices = nil
}
