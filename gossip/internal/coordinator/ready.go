package coordinator

import "time"

// Ready lists what the driver must do. The driver must send the messages for each stream in order.
type Ready struct {
	Dial  []Dial
	Send  []Send
	Close []Stream

	// Check lists the nodes to connect to and greet. If a node answers, call CheckAnswered. Call Refused
	// if its port refuses the connection, or if it turns out to have exited.
	Check []Peer

	Ping    []Peer   // nodes to ping; report each answer with PingAnswered
	Slow    []Peer   // nodes that have just become slow: their machines accept connections, but they do not answer
	Granted []Claim  // this node's leases that are new or have received a new token
	Lost    []Claim  // leases that this node has lost to another node
	Lapsed  []Claim  // leases that this node has lost because it lost its quorum; stop each child, then call Release
	Moved   []Claim  // leases that this node is asked to release, so that another node gets them
	Results []Result // the outcomes of Load and Save
	Notes   []Note   // notes to deliver to this node's leases

	// SteadySince is this node's new Peer.SteadySince if it has stepped back, and otherwise zero. The driver publishes
	// it in greetings and in memberlist's metadata.
	SteadySince int64

	Write *Write // what to write to the state folder, or nil

	// MissingFolders names the state folders that Load and Save wait for after a restart of all nodes. The
	// driver logs them. They are reported in one Ready only, when the wait begins.
	MissingFolders []string
}

// closeStream asks the driver to close a stream. It does nothing if s is zero.
func (r *Ready) closeStream(s Stream) {
	if s != 0 {
		r.Close = append(r.Close, s)
	}
}

// check asks the driver to connect to p and greet it, at most once per TickEvery.
func (r *Ready) check(p *peer, now time.Duration) {
	if p.contact.tryCheck(now) {
		r.Check = append(r.Check, p.Peer)
	}
}

// Dial asks the driver to open a stream. The driver calls Closed when the stream ends or cannot be opened.
type Dial struct {
	Stream Stream
	To     Peer
}

// Send asks the driver to send a message, as soon as the stream is open.
type Send struct {
	Stream  Stream
	Message Message
}

// Result is the outcome of a Load or a Save.
type Result struct {
	Seq  uint64
	Data []byte // the loaded checkpoint, which must not be modified
	Err  error

	Unwritten *Version // set after a successful Save on a node that has no state folder
}

// outbox collects the messages for the next Ready.
type outbox struct {
	sends []Send
	last  map[Stream]int // the index in sends of the last message for each stream
}

func newOutbox() outbox { return outbox{last: map[Stream]int{}} }

// add queues a message. If both this message and the previous message for the stream carry only claims, add
// joins them into one.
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

// hasOnlyClaims reports whether claims are the only payload of m. It need not test the other fields, because
// only a Hello combines claims with another payload.
func (m Message) hasOnlyClaims() bool { return len(m.Claims) > 0 && m.Hello == nil }
