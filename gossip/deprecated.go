package gossip

import "highlander"

// Member is a node of the cluster. Its former field Name is Node now.
//
// Deprecated: Use [highlander.Member].
type Member = highlander.Member
