package cronline

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
)

// Key is a short digest of the first id of a line. An edited line keeps its key when it gets a new id.
// Keys are not unique.
type Key [3]byte

// KeyOf returns the key of any id. Its checkpoint, which may be nil, has the key if that is inherited.
func KeyOf(id string, checkpoint []byte) Key {
	var state struct {
		Key []byte `json:"line_key"`
	}
	mayHaveKey := bytes.Contains(checkpoint, []byte(`"line_key"`)) // most have none, and decoding is slow
	if mayHaveKey && json.Unmarshal(checkpoint, &state) == nil && len(state.Key) == len(Key{}) {
		return Key(state.Key)
	}
	sum := sha256.Sum256([]byte(id))
	return Key(sum[:])
}
