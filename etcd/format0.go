package etcd

import (
	"bytes"
	"encoding/json"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// TokenFloor implements store.TokenFloor. Tokens of format 0 were revisions of etcd, which a
// restore with --bump-revision can raise above the tokens that nodes take from their clocks.
func (s *etcdStore) TokenFloor() uint64 { return s.tokenFloor.Load() }

// highestOldToken returns the highest token in the keys PREFIX/held/ID of format 0, or 0.
func highestOldToken(prefix string, stored []*mvccpb.KeyValue) (highest uint64) {
	held := []byte(prefix + "held/")
	for _, kv := range stored {
		var old struct {
			Token int64 `json:"token"` // missing if it is the revision of the key
		}
		if bytes.HasPrefix(kv.Key, held) && json.Unmarshal(kv.Value, &old) == nil {
			highest = max(highest, uint64(max(old.Token, kv.ModRevision)))
		}
	}
	return highest
}
