// Package hostguard keeps other web sites from using an HTTP port through a visitor's browser.
package hostguard

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const remedy = "allow it with --allow-host, or in Go with ui.Options.AllowHosts"

var dnsName = regexp.MustCompile(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)

// Parse returns the host name in a NAME, a NAME:PORT or a URL, in lower case.
func Parse(value string) (string, error) {
	text := strings.TrimSpace(value)
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	if u, err := url.Parse(text); err == nil && u.User == nil {
		name := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
		if dnsName.MatchString(name) || net.ParseIP(name) != nil {
			return name, nil
		}
	}
	return "", errors.New("a host name such as ops.example.com is allowed, without wildcards")
}

// Names are the allowed host names, in any form that [Parse] accepts. Other values match nothing.
type Names []string

func (n Names) contain(name string) bool {
	return slices.ContainsFunc(n, func(value string) bool {
		allowed, err := Parse(value)
		return err == nil && allowed == name
	})
}

// CheckHost refuses a request unless it is for one of the names, localhost or an IP address. That
// prevents DNS rebinding, in which another site lets its own name resolve to this server.
func (n Names) CheckHost(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _ := Parse(r.Host) // an invalid host has no name
		if name == "localhost" || net.ParseIP(name) != nil || n.contain(name) {
			h.ServeHTTP(w, r)
			return
		}
		http.Error(w, fmt.Sprintf("the host %q is not allowed; use localhost or an IP address, or %s", r.Host, remedy), http.StatusForbidden)
	})
}

// CheckOrigin refuses a change that a page of another origin has requested.
//
// Over HTTPS the browser reports that in Sec-Fetch-Site. Over plain HTTP, Origin has to be compared
// with Host, which many proxies replace. So there an origin with one of the names is accepted too.
func (n Names) CheckOrigin(h http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		name, _ := Parse(origin) // an invalid origin has no name
		switch {
		case protection.Check(r) == nil:
			h.ServeHTTP(w, r)
		case r.Header.Get("Sec-Fetch-Site") != "":
			http.Error(w, "a page of another origin may not request a change", http.StatusForbidden)
		case n.contain(name):
			h.ServeHTTP(w, r)
		default:
			http.Error(w, fmt.Sprintf("the origin %q is not allowed; if that is your proxy, %s", origin, remedy), http.StatusForbidden)
		}
	})
}
