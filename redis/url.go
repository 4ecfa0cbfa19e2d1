package redis

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/smallfile"
	"highlander/store"
)

// timeout is how long the server may take to answer one request of a client that Open
// has made.
const timeout = 2 * time.Second

// mode is what a server runs as, in the words of HELLO.
type mode string

const (
	standaloneMode mode = "standalone"
	sentinelMode   mode = "sentinel"
	clusterMode    mode = "cluster"
)

// config is what a URL says, and what its servers have shown of these settings.
type config struct {
	hosts        []string    // as HOST:PORT, or the path of a socket
	hostLogin    credentials // for the hosts
	primaryLogin credentials
	tls          *smallfile.TLSSource // nil without TLS
	mode         mode                 // what the hosts must be; "" for anything
	masterName   string               // under which Sentinels know the primary, if given
	client       redis.Options        // without the credentials and the files
	prefix       string
	store        store.Options

	hasLoggedIn     atomic.Bool
	wasAskedForCert atomic.Bool
	certNames       redial.CertNames
}

var (
	schemeForm = regexp.MustCompile(`^(?:(?:redis|valkey)(s?)(?:\+(sentinel|cluster))?|(?:redis\+|valkey\+)?(unix))://`)
	urlParts   = regexp.MustCompile(`(?s)^([^/?#]*@)?([^/?#]*)(.*)$`) // after the scheme: user, hosts, the rest
	hostList   = regexp.MustCompile(`^((\[[^]]*]|[^:,]*)(:\d+)?(,|$))*$`)
)

func parseURL(raw string) (*config, error) {
	raw, err := clusterurl.JoinList(raw)
	if err != nil {
		return nil, err
	}
	scheme := schemeForm.FindStringSubmatch(raw)
	if scheme == nil {
		return nil, errors.New("the scheme must be redis, rediss, valkey or valkeys, with or without +sentinel or +cluster, or redis+unix")
	}
	encrypted, isSocket := scheme[1] != "", scheme[3] != ""
	parts := urlParts.FindStringSubmatch(raw[len(scheme[0]):])
	hosts := parts[2]

	// Package url supports only one host, so the hosts are parsed separately. If they are
	// malformed, they may be the start of a password that was not escaped, and must not be shown.
	standIn := "host"
	if strings.Contains(parts[3], "@") && !hostList.MatchString(hosts) {
		standIn = "malformed:port"
	}
	u, err := clusterurl.Parse("redis://" + parts[1] + standIn + parts[3])
	if err != nil {
		return nil, err
	}
	if err := clusterurl.CheckLocation(clusterurl.Location(raw)); err != nil {
		return nil, err
	}
	c := &config{mode: mode(scheme[2])}
	var files smallfile.TLS
	var primary credentials
	if err := clusterurl.TakeParams(u,
		clusterurl.String("name", &c.store.Name),
		clusterurl.TTL(&c.store.TTL),
		clusterurl.RideOut(&c.store.RideOut),
		clusterurl.Selector("prefix", &c.prefix),
		clusterurl.Selector("master_name", &c.masterName),
		clusterurl.String("username", &primary.user),
		clusterurl.String("password", &primary.password),
		clusterurl.String("password-file", &primary.passwordFile),
		clusterurl.String("ca-file", &files.CA),
		clusterurl.String("cert-file", &files.Cert),
		clusterurl.String("key-file", &files.Key),
	); err != nil {
		return nil, err
	}
	if err := c.takeMasterName(u); err != nil {
		return nil, err
	}

	switch {
	case isSocket && (hosts != "" || u.Path == ""), !isSocket && strings.HasSuffix(u.Path, ".sock"):
		return nil, errors.New("a socket is named by its absolute path, as in redis+unix:///run/redis/redis.sock?db=0")
	case isSocket:
		u.Scheme, c.hosts = "unix", []string{u.Path}
	default:
		if c.hosts, err = takeHosts(u, hosts, c.mode); err != nil {
			return nil, err
		}
		u.Host = c.hosts[0]
		if encrypted {
			u.Scheme = "rediss"
		}
	}

	client, err := redis.ParseURL(u.String())
	if err != nil {
		return nil, err
	}
	if client.TLSConfig == nil && !files.IsZero() {
		return nil, errors.New("ca-file, cert-file and key-file need TLS: use rediss:// or valkeys://")
	}
	if client.TLSConfig != nil {
		if c.tls, err = files.Source(client.TLSConfig); err != nil {
			return nil, err
		}
	}
	if err := c.setLogins(credentials{user: client.Username, password: client.Password}, primary); err != nil {
		return nil, err
	}
	c.setClient(client)
	return c, nil
}

// takeMasterName moves the name in redis+sentinel://HOST/NAME/DB from the path to c.
func (c *config) takeMasterName(u *url.URL) error {
	name, db, _ := strings.Cut(strings.Trim(u.Path, "/"), "/")
	isName := db != "" || strings.Trim(name, "0123456789") != ""
	switch {
	case c.masterName != "" && c.mode == clusterMode:
		return errors.New("master_name is for Sentinel, and not allowed with +cluster")
	case c.masterName != "":
		c.mode = sentinelMode
	case c.mode == sentinelMode && isName:
		c.masterName, u.Path = name, "/"+db
	}
	return nil
}

// takeHosts returns the hosts of a list, and those of the parameters addr, which it removes.
func takeHosts(u *url.URL, list string, m mode) ([]string, error) {
	if list == "" || strings.HasPrefix(list, ":") {
		list = "localhost" + list
	}
	list = strings.TrimSuffix(list, ":")
	query := u.Query()
	for _, addr := range query["addr"] {
		list += "," + addr
	}
	query.Del("addr")
	u.RawQuery = query.Encode()

	port := "6379"
	if m == sentinelMode {
		port = "26379"
	}
	_, hosts, err := clusterurl.ParseHosts("redis://HOST:PORT,HOST:PORT", "redis://"+list, port)
	return hosts, err
}

// setLogins decides which credentials go to which server. As in the URLs of go-redis for Sentinel,
// those in the parameters are for the primary, and USER:PASSWORD@ is then for the Sentinels.
func (c *config) setLogins(beforeHosts, params credentials) error {
	hasFile := params.passwordFile != ""
	switch {
	case hasFile && params.password != "", hasFile && beforeHosts.password != "" && c.mode != sentinelMode:
		return smallfile.ErrTwoPasswords
	case hasFile && beforeHosts.password == "": // USER@ and the file belong together
		params.user = cmp.Or(params.user, beforeHosts.user)
		beforeHosts = credentials{user: cmp.Or(beforeHosts.user, params.user), passwordFile: params.passwordFile}
	}
	c.hostLogin, c.primaryLogin = cmp.Or(beforeHosts, params), cmp.Or(params, beforeHosts)
	return nil
}

// setClient completes the options of go-redis.
func (c *config) setClient(o *redis.Options) {
	o.Username, o.Password = "", ""
	o.DialTimeout = cmp.Or(o.DialTimeout, timeout)
	o.ReadTimeout = cmp.Or(o.ReadTimeout, timeout)

	// Package store retries, and by then the primary may be another server.
	o.MaxRetries = cmp.Or(o.MaxRetries, -1)
	o.DialerRetries = cmp.Or(o.DialerRetries, 1)

	// After PoolSize failed dials, go-redis dials only once a second, which would prolong an
	// outage. Connections are opened on demand, so a large pool costs none.
	o.PoolSize = cmp.Or(o.PoolSize, 500)

	// CLIENT SETINFO and CLIENT MAINT_NOTIFICATIONS would need further rights. For the notifications,
	// go-redis would also block on DNS in NewClient, and move connections without telling the locator.
	o.DisableIdentity = true
	o.MaintNotificationsConfig = withoutMaintenance()
	c.client = *o
}

func withoutMaintenance() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}
