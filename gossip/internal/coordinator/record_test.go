package coordinator

import "testing"

// A state folder of release 0.5 has ends without tokens.
func TestEndKeepsItsTokenWhicheverCopyArrivesFirst(t *testing.T) {
	whole := Record{ID: "id", Ends: []End{{Node: "a", Won: 1, Time: 2, Token: 7}}}
	relayed := Record{ID: "id", Ends: []End{{Node: "a", Won: 1, Time: 2}}}
	for _, merged := range []Record{whole.merge(relayed), relayed.merge(whole)} {
		if !merged.equal(whole) {
			t.Errorf("the merged record is %+v", merged)
		}
	}
}
