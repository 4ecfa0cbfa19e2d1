package nats

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"highlander/internal/connect/redial"
)

// dialer connects to one of the configured servers, or of those that they have advertised.
// Package nats keeps the latter only for the life of one connection.
type dialer struct {
	options nats.Options
	files   credentialFiles

	progress  atomic.Pointer[error] // for a caller that cannot wait for the end of a login
	certNames redial.CertNames

	mu         sync.Mutex // held during dial
	last       *nats.Conn // the previous connection; nil at first
	lastURL    *url.URL   // of last, with the credentials
	tlsName    string     // the host name that was last verified, if any
	advertised []string   // URLs
}

func (d *dialer) dial(ctx context.Context) (*nats.Conn, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	servers := d.servers()
	hosts := make([]string, len(servers))
	for i, server := range servers {
		hosts[i] = hostOf(server)
	}
	slices.Sort(hosts)
	noAnswer := fmt.Errorf("no answer from %s: %w", strings.Join(hosts, ", "), context.DeadlineExceeded)
	d.progress.Store(&noAnswer)

	ctx, cancel := context.WithTimeout(ctx, keepTime)
	defer cancel()
	conn, errs := redial.Race[*nats.Conn]{
		Hosts:    len(servers),
		Interval: redial.Stagger(len(servers)),
		Try:      func(ctx context.Context, i int) (*nats.Conn, error) { return d.try(ctx, servers[i]) },
		MayRetry: func(server redial.Host) bool { return server.Running == 0 },
		Discard:  (*nats.Conn).Close,
	}.Run(ctx)

	if errs != nil {
		// A server that refuses the client says more than one that is down.
		if i := slices.IndexFunc(errs, func(err error) bool { return !isDown(err) }); i >= 0 {
			return nil, explainDial(errs[i])
		}
		if errors.Is(errors.Join(errs...), context.DeadlineExceeded) {
			return nil, noAnswer
		}
		return nil, redial.Unreachable(fmt.Errorf("%w: refused by %s", nats.ErrNoServers, strings.Join(hosts, ", ")))
	}

	d.last = conn
	if u, err := url.Parse(conn.ConnectedUrl()); err == nil && u.Host != "" {
		d.lastURL = u
	}
	if state, err := conn.TLSConnectionState(); err == nil {
		d.tlsName = cmp.Or(state.ServerName, d.tlsName)
	}
	return conn, nil
}

// try connects to one server.
func (d *dialer) try(ctx context.Context, server string) (conn *nats.Conn, err error) {
	if slices.Contains(d.configured(), server) {
		conn, err = d.login(ctx, server, "")
	} else {
		conn, err = d.tryAdvertised(ctx, server)
	}
	if err != nil && ctx.Err() == nil && !isDown(err) {
		d.progress.Store(new(explainDial(err)))
	}
	return conn, err
}

// tryAdvertised connects to a server that the options do not name.
func (d *dialer) tryAdvertised(ctx context.Context, server string) (*nats.Conn, error) {
	var configured []string
	for _, other := range d.configured() {
		configured = append(configured, hostOf(other))
	}

	// Servers advertise IP addresses, and their certificates mostly have names. Like package nats, first try
	// the name of the server that has advertised them.
	var likely string
	if _, err := netip.ParseAddrPort(hostOf(server)); err == nil {
		likely = d.tlsName
	}
	return redial.ConnectAnnounced(&d.certNames, hostOf(server), configured, func(serverName string) (*nats.Conn, error) {
		return d.login(ctx, server, cmp.Or(serverName, likely))
	})
}

// login connects to one server, and verifies its certificate under serverName unless that is empty.
func (d *dialer) login(ctx context.Context, server, serverName string) (*nats.Conn, error) {
	if ctx.Err() != nil { // connectTo would still log in through a dialer of the program
		return nil, context.Cause(ctx)
	}
	o, err := d.optionsFor(server, serverName)
	if err != nil {
		return nil, err
	}
	var running sync.WaitGroup
	defer running.Wait()
	return redial.HedgeLogin(ctx, &running, func(ctx context.Context, progress *redial.Progress) (*nats.Conn, error) {
		return connectTo(ctx, o, progress)
	}, (*nats.Conn).Close)
}

// isDown reports whether an attempt has failed because no connection was accepted or answered.
func isDown(err error) bool {
	return errors.Is(err, nats.ErrNoServers) || errors.Is(err, context.DeadlineExceeded)
}

// configured returns the URLs that the options name.
func (d *dialer) configured() []string {
	servers := slices.Clone(d.options.Servers)
	if !d.options.NoRandomize {
		rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	}
	if d.options.Url != "" || len(servers) == 0 {
		servers = slices.Insert(servers, 0, cmp.Or(d.options.Url, nats.DefaultURL))
	}
	return servers
}

// servers returns the URLs to try, in order.
func (d *dialer) servers() []string {
	servers := d.configured()
	if d.lastURL == nil {
		return servers
	}

	// A server that was cut off advertises nothing, which is no reason to forget the others.
	if known := d.last.Servers(); len(known) > 1 {
		d.advertised = nil
		for _, server := range known {
			u := *d.lastURL
			u.Host = hostOf(server)
			d.advertised = append(d.advertised, u.String())
		}
	}
	for _, server := range d.advertised {
		if !slices.ContainsFunc(servers, func(s string) bool { return hostOf(s) == hostOf(server) }) {
			servers = append(servers, server)
		}
	}

	// The previous server comes last: it may accept connections and yet be cut off from the rest.
	if i := slices.IndexFunc(servers, func(s string) bool { return hostOf(s) == d.lastURL.Host }); i >= 0 {
		previous := servers[i]
		servers = append(slices.Delete(servers, i, i+1), previous)
	}
	return servers
}

func (d *dialer) optionsFor(server, serverName string) (nats.Options, error) {
	o := d.options
	o.Url, o.Servers = server, nil
	// Package nats requires TLS of all servers if one URL asks for it, but sees only one URL here.
	o.Secure = o.Secure || slices.ContainsFunc(d.configured(), asksForTLS)
	if err := d.files.apply(&o); err != nil {
		return o, err
	}

	if serverName != "" {
		o.TLSConfig = cmp.Or(o.TLSConfig, &tls.Config{MinVersion: tls.VersionTLS12}).Clone()
		o.TLSConfig.ServerName = cmp.Or(o.TLSConfig.ServerName, serverName)
	}
	return o, nil
}

func asksForTLS(server string) bool {
	return strings.HasPrefix(server, "tls://") || strings.HasPrefix(server, "wss://")
}

// hostOf returns the host and port of a server's URL, which may lack its scheme.
func hostOf(server string) string {
	if !strings.Contains(server, "://") {
		server = "nats://" + server
	}
	u, err := url.Parse(server)
	if err != nil {
		return ""
	}
	return u.Host
}

// attempt is the network connection of one call of Connect, which takes no context.
type attempt struct {
	ctx      context.Context
	limit    time.Duration
	progress *redial.Progress
	lookup   redial.Lookup
	keep     func() bool // keeps the connection open when ctx ends; false if it is too late
}

// Dial implements nats.CustomDialer.
func (a *attempt) Dial(network, address string) (net.Conn, error) {
	a.progress.Dialing()
	conn, err := (&net.Dialer{Timeout: a.limit}).DialContext(a.ctx, network, address)
	if err == nil {
		a.keep = context.AfterFunc(a.ctx, func() { _ = conn.Close() })
		a.reportHandshake(conn.RemoteAddr().String())
	}
	return conn, err
}

func (a *attempt) reportHandshake(address string) {
	began := time.Now()
	a.progress.ConnectedWithVeto(address, a.lookup, 0, func() bool { return redial.MayRepeatHandshake(a.ctx, began) })
}

// connectTo connects, unless ctx is done before. It does not wait for a lookup of the name, or for
// a dialer of the program, which cannot be interrupted.
func connectTo(ctx context.Context, o nats.Options, progress *redial.Progress) (*nats.Conn, error) {
	a := &attempt{ctx: ctx, progress: progress, limit: cmp.Or(o.Timeout, nats.DefaultTimeout), keep: func() bool { return true }}
	a.reportHandshake("") // report now, because the program's own dialer would report no progress
	if o.CustomDialer == nil && o.Dialer == nil && o.AllowMultipathTCP == nil {
		a.lookup = redial.LookupOf(hostOf(o.Url))
		o.CustomDialer, o.Timeout = a, keepTime
	}
	var conn *nats.Conn
	connected := make(chan error)
	go func() {
		var err error
		conn, err = o.Connect()
		select {
		case connected <- err:
		case <-ctx.Done():
			conn.Close()
		}
	}()
	select {
	case err := <-connected:
		if a.keep() && ctx.Err() == nil {
			return conn, err
		}
		conn.Close()
	case <-ctx.Done():
	}
	return nil, context.Cause(ctx)
}
