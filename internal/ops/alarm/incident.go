package alarm

import (
	"encoding/base64"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// incident is a message whose recovery is outstanding.
type incident struct {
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
func (i *incident) subject() key {
	if len(i.Keys) == 0 || i.Kind == NoAnswer {
		return cronline.KeyOf(i.ID, nil)
	}
	return i.Keys[0]
}

// remainsWithout removes the ids that another node has reported too, and reports whether any remain.
func (i *incident) remainsWithout(isReported func(key) bool) bool {
	if i.Kind != NoAnswer { // each node that has reported an outage owes its own recovery
		i.Keys = slices.DeleteFunc(i.Keys, isReported)
	}
	return len(i.Keys) > 0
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
