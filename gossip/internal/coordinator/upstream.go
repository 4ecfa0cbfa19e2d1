package coordinator

// backlog is what the coordinator sent before the end of a stall of this node. The coordinator
// may have given this node up since, as when its whole machine was paused. So the messages count
// only when a later one arrives on the same stream, if only a heartbeat.
type backlog struct {
	until    int64  // the end of the stall, by the clock of the cluster
	group    string // of this node before the stall
	messages []Message
}
