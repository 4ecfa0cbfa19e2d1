package netproxy

// Ignored returns how many connections the proxy has accepted during a cut.
func (p *Proxy) Ignored() int64 { return p.ignored.Load() }
