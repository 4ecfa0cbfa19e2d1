package mysql

import (
	"context"
	"crypto/fips140"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/smallfile"
	"highlander/store"
)

// config is what a URL or DSN says.
type config struct {
	driver       *mysql.Config
	table        string
	passwordFile string
	tls          tlsParams
	options      store.Options
}

// credentialFiles returns the paths of the files that a login reads.
func (c config) credentialFiles() []string {
	paths := []string{c.passwordFile, c.tls.files.CA, c.tls.files.Cert, c.tls.files.Key}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// ignoredParams are parameters of Prisma, JDBC and Rails that mean nothing here. They are accepted
// so that one URL can serve several programs. No parameter for TLS may be ignored.
var ignoredParams = []string{
	"connection_limit", "pool_timeout", "connect_timeout", "socket_timeout",
	"useUnicode", "characterEncoding", "serverTimezone", "allowPublicKeyRetrieval", "autoReconnect",
	"encoding", "pool", "reconnect",
}

// systemVariable matches the names that the driver may send to the server in a SET statement.
// Any other name that the driver does not know is a typing error.
var systemVariable = regexp.MustCompile(`^(autocommit|[a-z0-9]+(_[a-z0-9]+)+)$`)

// Table returns the name of the lease table that a URL or DSN selects with its table parameter, or
// [DefaultTable] if there is no such parameter. Pass the result to [Schema]. Table does not connect
// to the server. It returns an error if urlOrDSN or the table name is not valid.
func Table(urlOrDSN string) (string, error) {
	a, err := parseAddress(urlOrDSN)
	if err != nil {
		return "", err
	}
	var table string
	if err := clusterurl.TakeParams(&url.URL{RawQuery: a.query}, clusterurl.Selector("table", &table)); err != nil {
		return "", err
	}
	name, err := tableNamed(table)
	return string(name), err
}

func parseConfig(urlOrDSN string) (config, error) {
	a, err := parseAddress(urlOrDSN)
	if err != nil {
		return config{}, err
	}
	if a.database == "" {
		return config{}, errors.New("no database is named: add it after the host, as in mysql://USER@HOST/DATABASE")
	}

	var (
		c      config
		socket string
	)
	rest := &url.URL{RawQuery: a.query}
	if err := clusterurl.TakeParams(rest, append(c.tls.params(),
		clusterurl.String("name", &c.options.Name),
		clusterurl.TTL(&c.options.TTL),
		clusterurl.RideOut(&c.options.RideOut),
		clusterurl.Poll(&c.options.PollInterval),
		clusterurl.Selector("table", &c.table),
		clusterurl.Bool("create", func(create bool) { c.options.WithoutCreate = !create }),
		clusterurl.String("socket", &socket),
		clusterurl.String("password-file", &c.passwordFile),
	)...); err != nil {
		return config{}, err
	}
	if c.driver, err = parseDriverParams(rest.RawQuery); err != nil {
		return config{}, err
	}

	c.driver.User, c.driver.Passwd, c.driver.DBName = a.user, a.password, a.database
	c.driver.Net, c.driver.Addr = a.network, a.addr
	if socket != "" {
		c.driver.Net, c.driver.Addr = "unix", socket
	}
	if hasPassword := c.driver.Passwd != "" || c.passwordFile != ""; hasPassword && fips140.Enforced() {
		c.driver.AllowNativePasswords = false // this method uses SHA-1, which would panic
	}
	if err := c.tls.apply(c.driver); err != nil {
		return config{}, err
	}
	if c.passwordFile != "" {
		err = usePasswordFile(c.driver, c.passwordFile)
	}
	return c, err
}

// parseDriverParams returns the driver's configuration for the parameters of a query. It has the
// session start with wantedSettings, so that no write has to change them.
func parseDriverParams(query string) (*mysql.Config, error) {
	var pairs []string
	for pair := range strings.SplitSeq(query, "&") {
		name, _, _ := strings.Cut(pair, "=")
		if pair == "" || slices.Contains(ignoredParams, name) {
			continue
		}
		pair = strings.ReplaceAll(pair, "/", "%2F")
		if err := checkDriverParam(pair); err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
	}
	pairs = append(pairs, "autocommit="+wantedSettings.autocommit,
		"innodb_lock_wait_timeout="+wantedSettings.rowLockWait, "lock_wait_timeout="+wantedSettings.tableLockWait)

	c, err := mysql.ParseDSN("/?" + strings.Join(pairs, "&"))
	if err != nil {
		return nil, err
	}
	c.RejectReadOnly = false // it would hide the cause behind "bad connection"
	return c, nil
}

// checkDriverParam checks one NAME=VALUE, because the driver's errors do not name the parameter.
func checkDriverParam(pair string) error {
	name, value, _ := strings.Cut(pair, "=")
	unknown := fmt.Errorf("unknown parameter %q; allowed are name, ttl, ride-out, poll, table, create, tls, ssl-mode, ca-file, cert-file, key-file, "+
		"password-file, socket, and the parameters of go-sql-driver/mysql", name)
	switch {
	case name == "strict": // the driver panics
		return unknown
	case value == "":
		return fmt.Errorf("parameter %q has no value; leave it out or give one", name)
	}

	c, err := mysql.ParseDSN("/?" + pair)
	if err != nil {
		return fmt.Errorf("parameter %q: %w", name, err)
	}
	if _, isVariable := c.Params[name]; isVariable && (!systemVariable.MatchString(name) || strings.HasPrefix(name, "ssl_")) {
		return unknown
	}
	return nil
}

// usePasswordFile has each new connection read its password from a file, which may change.
func usePasswordFile(c *mysql.Config, file string) error {
	if c.Passwd != "" {
		return smallfile.ErrTwoPasswords
	}
	return c.Apply(mysql.BeforeConnect(func(_ context.Context, c *mysql.Config) (err error) {
		c.Passwd, err = smallfile.Password(file)
		return err
	}))
}
