package nats

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// dialInterval is how long a server may take to accept a connection before the next one is
// tried as well.
const dialInterval = 250 * time.Millisecond

// dialer connects to one of the configured servers, or of those that they have advertised.
// Package nats keeps the latter only for the life of one connection.
type dialer struct {
	options nats.Options

	last       *nats.Conn // the previous connection; nil at first
	lastURL    *url.URL   // of last, with the credentials
	tlsName    string     // the host name that was last verified, if any
	advertised []string   // URLs
}

func (d *dialer) dial(ctx context.Context) (*nats.Conn, error) {
	servers := d.servers()
	conn, errs := race[*nats.Conn]{
		attempts: len(servers),
		interval: dialInterval,
		discard:  (*nats.Conn).Close,
		try: func(ctx context.Context, i int) (*nats.Conn, error) {
			return connectTo(ctx, d.optionsFor(servers[i]))
		},
	}.run(ctx)

	if errs != nil {
		// A server that refuses the client says more than one that is down.
		if i := slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, nats.ErrNoServers) }); i >= 0 {
			return nil, explainDial(errs[i])
		}
		hosts := make([]string, len(servers))
		for i, server := range servers {
			hosts[i] = hostOf(server)
		}
		slices.Sort(hosts)
		return nil, fmt.Errorf("%w: refused by %s", nats.ErrNoServers, strings.Join(hosts, ", "))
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

func (d *dialer) optionsFor(server string) nats.Options {
	o := d.options
	o.Url, o.Servers = server, nil

	// Servers advertise IP addresses, and their certificates mostly have names. Like package
	// nats, verify the name of the server that has advertised them.
	_, notIP := netip.ParseAddrPort(hostOf(server))
	if notIP == nil && d.tlsName != "" && !slices.Contains(d.configured(), server) {
		o.TLSConfig = cmp.Or(o.TLSConfig, &tls.Config{MinVersion: tls.VersionTLS12}).Clone()
		o.TLSConfig.ServerName = cmp.Or(o.TLSConfig.ServerName, d.tlsName)
	}
	return o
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

// connectTo connects, unless ctx is done before: package nats cannot be told to give up.
func connectTo(ctx context.Context, o nats.Options) (*nats.Conn, error) {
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
		return conn, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
