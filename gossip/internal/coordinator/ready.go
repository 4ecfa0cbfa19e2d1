package coordinator

// Ready is what the driver has to do. Messages of one stream keep their order.
type Ready struct {
	Dial    []Dial
	Send    []Send
	Close   []Stream
	Check   []Peer   // nodes that may be gone: greet them, and call Heard and Answered, or Ended, or Refused
	Ping    []Peer   // report an answer with Answered
	Slow    []Peer   // nodes that have stopped answering, and that this node now waits for
	Granted []Claim  // leases of this node that are new or have a new token
	Lost    []Claim  // leases that this node has lost to another node
	Lapsed  []Claim  // leases whose children must stop, as this node has lost its quorum; release them afterwards
	Moved   []Claim  // leases that this node is asked to release, so that another node gets them
	Results []Result // of Load and Save
	Notes   []Note   // for leases of this node

	Write          *Write   // to the state folder
	MissingFolders []string // the state folders that Load and Save now wait for
}

// Dial is a stream to be opened. Call Closed when it ends or cannot be opened.
type Dial struct {
	Stream Stream
	To     Peer
}

// Send is a message to be sent, when the stream is open.
type Send struct {
	Stream  Stream
	Message Message
}

// Result is the outcome of a Load or a Save.
type Result struct {
	Seq  uint64
	Data []byte // that was loaded; it must not be modified
	Err  error
}

// outbox collects the messages for the next Ready.
type outbox struct {
	sends []Send
	last  map[Stream]int // the index in sends of the last message for each stream
}

func newOutbox() outbox { return outbox{last: map[Stream]int{}} }

// add queues a message. Consecutive claims for one stream are joined into one message.
func (o *outbox) add(s Stream, m Message) {
	if i, ok := o.last[s]; ok && m.hasOnlyClaims() && o.sends[i].Message.hasOnlyClaims() {
		last := &o.sends[i].Message
		last.Claims = append(last.Claims, m.Claims...)
		return
	}
	o.last[s] = len(o.sends)
	o.sends = append(o.sends, Send{s, m})
}

// take returns the messages and empties the outbox.
func (o *outbox) take() []Send {
	sends := o.sends
	o.sends = nil
	clear(o.last)
	return sends
}

// hasOnlyClaims relies on the fact that only a Hello carries claims beside something else.
func (m Message) hasOnlyClaims() bool { return len(m.Claims) > 0 && m.Hello == nil }
