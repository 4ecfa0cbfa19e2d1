package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"highlander/internal/connect/clusterurl"
)

var errForm = errors.New("mysql://USER:PASSWORD@HOST:PORT/DATABASE or USER:PASSWORD@tcp(HOST:PORT)/DATABASE is allowed")

// address is a URL or DSN, split into its parts.
type address struct {
	user, password string
	network, addr  string // "" for the driver's defaults
	database       string
	query          string
}

// IsDSN reports whether s has the form of a DSN of go-sql-driver/mysql, such as
// app:secret@tcp(db:3306)/app or app@/app. A URL is not a DSN, and neither is a path.
func IsDSN(s string) bool { return clusterurl.IsMySQLDSN(s) }

// Redacted converts a URL or DSN that [Open] accepts into a URL without the password and the
// parameters, which is safe to display or log. It returns "mysql://" if it cannot parse urlOrDSN.
func Redacted(urlOrDSN string) string {
	a, err := parseAddress(urlOrDSN)
	if err != nil {
		return "mysql://"
	}
	u := url.URL{Scheme: "mysql", Path: "/" + a.database}
	if a.network != "unix" {
		u.Host = a.addr
	}
	if a.user != "" {
		u.User = url.User(a.user)
	}
	return u.String()
}

// parseAddress splits a URL or DSN. Its errors quote nothing that may be part of a password.
func parseAddress(s string) (address, error) {
	s, err := clusterurl.Clean(s)
	if err != nil {
		return address{}, err
	}
	scheme := clusterurl.Scheme.FindStringSubmatch(s)
	if scheme == nil {
		return parseDSN(s)
	}
	if scheme[1] != "mysql" && scheme[1] != "mariadb" {
		return address{}, errForm
	}

	// Some migration tools write a DSN after the scheme.
	rest := strings.TrimPrefix(s, scheme[0])
	if parts := clusterurl.MySQLDSN.FindStringSubmatch(rest); parts != nil && parts[2] != "" {
		return parseDSN(rest)
	}
	return parseURL(s)
}

func parseDSN(s string) (address, error) {
	parts := clusterurl.MySQLDSN.FindStringSubmatch(s)
	if parts == nil {
		return address{}, errForm
	}
	if err := clusterurl.CheckName("database", parts[5]); err != nil {
		return address{}, err
	}
	database, err := url.PathUnescape(parts[5])
	if err != nil {
		return address{}, errForm
	}

	a := address{network: cmp.Or(parts[2], parts[4]), addr: parts[3], database: database, query: parts[6]}
	a.user, a.password, _ = strings.Cut(parts[1], ":")
	return a, a.check()
}

func parseURL(s string) (address, error) {
	u, err := clusterurl.Parse(s)
	if err != nil {
		if !strings.Contains(s, "@") { // what looks like a port may be a password
			return address{}, errForm
		}
		return address{}, err
	}

	if err := clusterurl.CheckLocation(clusterurl.Location(s)); err != nil {
		return address{}, err
	}

	a := address{user: u.User.Username(), addr: u.Host, database: strings.Trim(u.Path, "/"), query: u.RawQuery}
	a.password, _ = u.User.Password()
	if strings.Contains(a.database, "/") {
		return address{}, errForm
	}
	if u.Host != "" && u.Port() == "" {
		a.addr = net.JoinHostPort(u.Hostname(), "3306")
	}
	return a, a.check()
}

func (a address) check() error {
	if a.network != "" && a.network != "tcp" {
		return nil
	}
	if strings.Contains(a.addr, ",") {
		return errors.New("several hosts are not allowed: give one name that leads to the primary")
	}
	if _, port, err := net.SplitHostPort(a.addr); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return fmt.Errorf("port %q: 1 to 65535 are allowed", port)
		}
	}
	return nil
}
