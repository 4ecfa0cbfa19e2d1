package alarm

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// incident is a message whose recovery is outstanding. The checkpoint of the hidden lease is a JSON
// array of them.
type incident struct {
	ID    string        `json:"id"`
	Kind  problems.Kind `json:"kind"`
	Since int64         `json:"since"` // in Unix seconds
	Count int           `json:"count"` // of the ids that have shared it
	Keys  keys          `json:"keys"`  // of the ids that have not recovered

	isStored bool // the next holder of the lease knows of it
}

// key stands for an id, and for the later ids of the same line of a crontab. It is so short that a
// checkpoint has room for about 400. Two jobs with the same key only share their messages.
type key = cronline.Key

func keyOf(id highlander.IDStatus) key { return cronline.KeyOf(id.ID, id.Checkpoint) }

// keys are stored as one string.
type keys []key

// MarshalText implements encoding.TextMarshaler.
func (ks keys) MarshalText() (text []byte, _ error) {
	for _, k := range ks {
		text = base64.StdEncoding.AppendEncode(text, k[:])
	}
	return text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (ks *keys) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	for ; len(data) >= len(key{}); data = data[len(key{}):] {
		*ks = append(*ks, key(data))
	}
	return err
}

// encode returns a checkpoint, and the open incidents for which it has room.
func (l *ledger) encode() (checkpoint []byte, included []*incident) {
	var parts [][]byte
	size := len("[")
	for _, i := range l.open {
		part, err := json.Marshal(i)
		if grown := size + len(part) + len(","); err == nil && grown <= highlander.MaxCheckpointLen {
			parts, included, size = append(parts, part), append(included, i), grown
		}
	}
	return slices.Concat([]byte("["), bytes.Join(parts, []byte(",")), []byte("]")), included
}

// markStored records which incidents the checkpoint has now.
func (l *ledger) markStored(stored []*incident) {
	for _, i := range l.open {
		i.isStored = slices.Contains(stored, i)
	}
}

// load takes over the incidents of a checkpoint. They replace those that this node has stored, since
// another node may have closed them. Without a readable checkpoint, this node's incidents remain.
func (l *ledger) load(checkpoint []byte) {
	l.isFirst = len(checkpoint) == 0

	var stored []*incident
	if json.Unmarshal(checkpoint, &stored) != nil || slices.Contains(stored, nil) {
		l.markStored(nil)
		return
	}

	l.dropStored()
	own := l.open
	l.open = stored
	l.markStored(stored)
	for _, i := range own {
		if i.Kind != NoAnswer { // each node that has reported an outage owes its own recovery
			i.Keys = slices.DeleteFunc(i.Keys, l.isOpen)
		}
		if len(i.Keys) > 0 {
			l.open = append(l.open, i)
		}
	}
}

func (l *ledger) dropStored() {
	l.open = slices.DeleteFunc(l.open, func(i *incident) bool { return i.isStored })
}
