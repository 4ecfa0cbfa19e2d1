package netproxy

import (
	"bytes"
	"io"
	"time"
)

// SetRoundTrip delays what is sent from now on by half of d in each direction. A dial is not delayed.
func (p *Proxy) SetRoundTrip(d time.Duration) { p.roundTrip.Store(int64(d)) }

// SetLoginTime delays the start of each new connection by d. For a connection that is made during a stall, the
// delay begins when the stall ends, as on a server that hangs.
func (p *Proxy) SetLoginTime(d time.Duration) { p.loginTime.Store(int64(d)) }

func (p *Proxy) delayLogin() {
	wait := time.Duration(p.loginTime.Load())
	if end := p.stallEnd.Load(); end != nil && wait > 0 {
		wait += max(0, time.Until(*end))
	}
	p.sleep(wait)
}

// sleep returns early if the proxy is closed.
func (p *Proxy) sleep(d time.Duration) {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-p.closing:
		}
	}
}

// Stall holds back what is sent during the next d, as a server does that hangs. Nothing is lost.
func (p *Proxy) Stall(d time.Duration) {
	end := time.Now().Add(d)
	p.stallEnd.Store(&end)
}

// Accepted returns how many connections clients have made.
func (p *Proxy) Accepted() int { return int(p.accepted.Load()) }

// copyDelayed is io.Copy with the delays of SetRoundTrip and Stall. After an error of to, it discards the rest.
func (p *Proxy) copyDelayed(to io.Writer, from io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 256)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 32<<10); ; {
			n, err := from.Read(buffer)
			due := time.Now().Add(time.Duration(p.roundTrip.Load()) / 2)
			if end := p.stallEnd.Load(); end != nil && end.After(due) {
				due = *end
			}
			chunks <- chunk{bytes.Clone(buffer[:n]), due}
			if err != nil {
				return
			}
		}
	}()

	for c := range chunks {
		p.sleep(time.Until(c.due))
		if _, err := to.Write(c.data); err != nil {
			to = io.Discard
		}
	}
}
