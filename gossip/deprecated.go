package gossip

import "highlander"

// Member is a node of the cluster. Its field Name has been renamed to Node.
//
// Deprecated: Use [highlander.Member].
type Member = highlander.Member
