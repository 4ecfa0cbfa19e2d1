package cronline

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
)

// Key is a short hash of the first id that a crontab line has had. The line keeps its key when an
// edit gives it a new id, so that alarms can recognize it as the same job. Different lines can have
// the same key.
type Key [3]byte

// KeyOf returns the key of an id, which need not be a job's. If the id's checkpoint has a key that
// was inherited from a former id, KeyOf returns that key, and otherwise the hash of id. checkpoint
// may be nil.
func KeyOf(id string, checkpoint []byte) Key {
	var state struct {
		Key []byte `json:"line_key"`
	}
	// Search before decoding, because most checkpoints have no key and decoding is slow.
	mayHaveKey := bytes.Contains(checkpoint, []byte(`"line_key"`))
	if mayHaveKey && json.Unmarshal(checkpoint, &state) == nil && len(state.Key) == len(Key{}) {
		return Key(state.Key)
	}
	sum := sha256.Sum256([]byte(id))
	return Key(sum[:])
}
