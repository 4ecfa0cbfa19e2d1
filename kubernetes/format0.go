package kubernetes

import (
	"strconv"

	coordination "k8s.io/api/coordination/v1"
)

// TokenFloor implements store.TokenFloor. Tokens of format 0 counted from 1, but went on from
// any higher value that an operator had put into the annotation.
func (s *kubernetesStore) TokenFloor() uint64 { return s.tokenFloor.Load() }

// highestOldToken returns the highest token in the objects of format 0, or 0. These have the
// same label as today's, and names without a dot.
func highestOldToken(objects []coordination.Lease) (highest uint64) {
	for i := range objects {
		if token, err := strconv.ParseUint(objects[i].Annotations["highlander/token"], 10, 63); err == nil {
			highest = max(highest, token)
		}
	}
	return highest
}
