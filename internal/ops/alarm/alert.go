package alarm

import (
	"encoding/base64"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// alert records an error of one or more ids that has been reported to --on-failure. It stays open until all
// these ids have recovered, and then causes one call of --on-recovery.
type alert struct {
	ID    string        `json:"id"`
	Kind  problems.Kind `json:"kind"`
	Since int64         `json:"since"` // when the error began, in Unix seconds
	Count int           `json:"count"` // how many ids have been added, including recovered ones
	Keys  keys          `json:"keys"`  // the ids that have not recovered yet

	isStored   bool    // the alert is in the saved checkpoint
	isLeftOver bool    // the alert was still unsaved when another node took the reporter lease
	message    Message // the first message; zero if the alert was loaded from a checkpoint
}

// subject returns the key of the id whose status is used for the text of the alert's recovery message.
func (a *alert) subject() key {
	if len(a.Keys) == 0 || a.Kind == NoAnswer {
		return cronline.KeyOf(a.ID, nil)
	}
	return a.Keys[0]
}

// removeReported removes the ids for which isReported is true, because another node has reported them too. It
// returns whether the alert has any ids left.
func (a *alert) removeReported(isReported func(key) bool) bool {
	if a.Kind != NoAnswer { // keep an outage's alert, because each node sends its own recovery for an outage
		a.Keys = slices.DeleteFunc(a.Keys, isReported)
	}
	return len(a.Keys) > 0
}

// key is a 3-byte hash that identifies an id. A crontab line keeps its key when an edit changes its id. Keys
// are this short so that about 400 fit into a checkpoint. A collision only makes two jobs share their messages.
type key = cronline.Key

func keyOf(id highlander.IDStatus) key { return cronline.KeyOf(id.ID, id.Checkpoint) }

// keys is a list of keys that is encoded as a single base64 string, to save space.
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
