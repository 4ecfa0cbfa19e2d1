package alarm

import (
	"encoding/base64"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// alert is a message whose recovery is outstanding.
type alert struct {
	ID    string        `json:"id"`
	Kind  problems.Kind `json:"kind"`
	Since int64         `json:"since"` // in Unix seconds
	Count int           `json:"count"` // of the ids that have shared it
	Keys  keys          `json:"keys"`  // of the ids that have not recovered

	isStored   bool    // the next holder of the lease knows of it
	isLeftOver bool    // it was not stored when another node took charge
	message    Message // zero if another node has opened it
}

// subject returns the key of the id that the recovery describes.
func (a *alert) subject() key {
	if len(a.Keys) == 0 || a.Kind == NoAnswer {
		return cronline.KeyOf(a.ID, nil)
	}
	return a.Keys[0]
}

// removeReported removes the ids that another node has reported too, and reports whether any remain.
func (a *alert) removeReported(isReported func(key) bool) bool {
	if a.Kind != NoAnswer { // each node that has reported an outage owes its own recovery
		a.Keys = slices.DeleteFunc(a.Keys, isReported)
	}
	return len(a.Keys) > 0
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
