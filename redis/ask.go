package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// location is what one host says about the primary.
type location struct {
	primary    string   // HOST:PORT, or the path of a socket
	peers      []string // the other Sentinels, or the nodes of the Redis Cluster
	masterName string   // under which Sentinels know the primary
	epoch      uint64   // of the last fail-over that a Sentinel knows of

	downAfter time.Duration // how long a Sentinel waits for a silent primary
	census    census

	// fingerprint identifies a Sentinel by the run ids of all others.
	// It is empty if the Sentinel lists none.
	fingerprint string

	informant string      // the host that was asked
	mode      mode        // of that host
	login     credentials // that it has accepted
}

// dialHost returns a client for querying one host, and a function that closes the client. The end of ctx
// interrupts a running request. The client's timeouts are doubled for each earlier timeout, but at most
// twice.
func (l *locator) dialHost(ctx context.Context, host string, login credentials, timeouts int) (client *redis.Client, hangUp func()) {
	o := l.options(host, login)
	o.DB, o.MinIdleConns = 0, 0 // a Sentinel has no databases
	for _, limit := range []*time.Duration{&o.DialTimeout, &o.ReadTimeout} {
		*limit = max(*limit, *limit<<min(timeouts, 2)) // negative values have special meanings
	}
	ctx, stop := context.WithCancel(ctx)
	o.Dialer = closingWith(ctx, l.dial)
	client = newClient(o)
	return client, func() {
		_ = client.Close()
		stop()
	}
}

// ask finds out what a host is, and where the primary is according to it.
func (l *locator) ask(ctx context.Context, host string) (location, error) {
	at, err := l.askAs(ctx, host, l.hostLogin)
	if redis.IsAuthError(err) && l.hostLogin != (credentials{}) {
		// Sentinels often have no password, or not the users of their primary. Such a Sentinel
		// still records the failed login in its ACL LOG.
		if open, openErr := l.askAs(ctx, host, credentials{}); open.mode == sentinelMode {
			at, err = open, openErr
		}
	}

	if at.mode != "" {
		l.hasLoggedIn.Store(true)
	}
	if err != nil {
		return at, l.explainLogin(host, err)
	}
	return at, nil
}

func (l *locator) askAs(ctx context.Context, host string, login credentials) (at location, err error) {
	client, hangUp := l.dialHost(ctx, host, login, l.timeouts)
	defer hangUp()
	at = location{primary: host, informant: host, login: login}
	reported, err := modeOf(ctx, client)
	if err != nil {
		return at, err
	}
	at.mode = cmp.Or(reported, standaloneMode)

	switch wanted := cmp.Or(l.last.mode, l.mode, at.mode); {
	case reported == "" && (wanted != standaloneMode || len(l.hosts) > 1):
		err = errors.New("the server does not answer HELLO; a URL of Sentinels or of a Redis Cluster needs Redis 6.2 or later")
	case at.mode != wanted:
		err = fmt.Errorf("the server runs in %s mode, not in %s mode; correct the host or port, or use a plain redis:// URL", at.mode, wanted)
	case at.mode == sentinelMode:
		err = l.askSentinel(ctx, client, &at)
	case at.mode == clusterMode:
		err = l.askClusterNode(ctx, client, &at)
	case len(l.hosts) > 1: // nodes that chose different servers would each run the child
		err = errors.New("the server is standalone, and several hosts are allowed only for Sentinels and a Redis Cluster; name the primary alone")
	}
	return at, err
}

// modeOf asks with HELLO, which needs no rights. It returns "" for a proxy or an old server that
// cannot answer it.
func modeOf(ctx context.Context, client *redis.Client) (mode, error) {
	hello := redis.NewMapStringInterfaceCmd(ctx, "hello")
	err := client.Process(ctx, hello)
	lacksHello := slices.ContainsFunc([]string{"unknown command", "unsupported command", "wrong number of arguments"}, func(prefix string) bool {
		return redis.HasErrorPrefix(err, prefix)
	})
	if lacksHello {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if m, _ := hello.Val()["mode"].(string); mode(m) == sentinelMode || mode(m) == clusterMode {
		return mode(m), nil
	}
	return standaloneMode, nil
}

func (l *locator) askSentinel(ctx context.Context, sentinel *redis.Client, at *location) (err error) {
	at.masterName = cmp.Or(l.masterName, l.last.masterName)
	if at.masterName == "" {
		names, err := masterNames(ctx, sentinel)
		if err != nil {
			return fmt.Errorf("cannot list the masters of the Sentinel; name one with master_name=: %v", err)
		}
		if len(names) != 1 {
			return fmt.Errorf("the Sentinel monitors the masters %q; name one with master_name=", names)
		}
		at.masterName = names[0]
	}

	err = describeMaster(ctx, sentinel, l.last.servers, at)
	switch {
	case errors.Is(err, redis.Nil), redis.HasErrorPrefix(err, "No such master"):
		names, _ := masterNames(ctx, sentinel)
		return fmt.Errorf("the Sentinel knows no master %q; it monitors %q", at.masterName, names)
	case redis.IsPermissionError(err):
		return errSentinelRights
	}
	return err
}

// errSentinelRights refuses a login with which a node could not count the Sentinels, and so could not notice a netsplit.
var errSentinelRights = errors.New("the user of the Sentinel needs the rights +sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels")

// describeMaster fills in what a Sentinel knows about at.masterName.
func describeMaster(ctx context.Context, sentinel *redis.Client, previous census, at *location) (err error) {
	// The epoch is read first, so that it is never later than the address.
	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", at.masterName)
	if err := sentinel.Process(ctx, master); err != nil {
		return err
	}
	at.epoch, _ = strconv.ParseUint(master.Val()["config-epoch"], 10, 64)
	at.downAfter = milliseconds(master.Val()["down-after-milliseconds"])
	if at.primary, err = primaryByName(ctx, sentinel, at.masterName); err != nil {
		return err
	}

	others := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", at.masterName)
	if err := sentinel.Process(ctx, others); err != nil {
		return err
	}
	var runIDs []string
	for _, other := range others.Val() {
		at.peers = append(at.peers, net.JoinHostPort(other["ip"], other["port"]))
		runIDs = append(runIDs, other["runid"])
	}
	slices.Sort(runIDs)
	at.fingerprint = strings.Join(runIDs, " ")

	// This list only tells which replicas do not count, so the right to it is optional.
	replicas := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "replicas", at.masterName)
	if err := sentinel.Process(ctx, replicas); err != nil && !isRefusal(err) {
		return err
	}
	at.census = takeCensus(previous, master.Val(), others.Val(), replicas.Val())
	return nil
}

// isRefusal reports whether a host has answered with an error, such as a rejected password.
func isRefusal(err error) bool {
	_, isReply := errors.AsType[redis.Error](err)
	return isReply || errors.Is(err, errSentinelRights)
}

func masterNames(ctx context.Context, sentinel *redis.Client) (names []string, err error) {
	masters := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "masters")
	err = sentinel.Process(ctx, masters)
	for _, master := range masters.Val() {
		names = append(names, master["name"])
	}
	slices.Sort(names)
	return names, err
}

func primaryByName(ctx context.Context, sentinel *redis.Client, name string) (string, error) {
	addr, err := sentinel.Do(ctx, "sentinel", "get-master-addr-by-name", name).StringSlice()
	if err != nil {
		return "", err
	}
	if len(addr) != 2 {
		return "", redis.Nil
	}
	return net.JoinHostPort(addr[0], addr[1]), nil
}

// askClusterNode reads the hash: the node either has it, or redirects to the one that does.
func (l *locator) askClusterNode(ctx context.Context, node *redis.Client, at *location) error {
	err := node.HLen(ctx, l.prefix).Err()
	if addr, moved := redis.IsMovedError(err); moved {
		at.primary, err = announced(addr, at.informant), nil
	}
	if err != nil {
		return err
	}

	// Unlike CLUSTER SHARDS, this leaves out failed replicas, and names the port that this client needs.
	slots := redis.NewClusterSlotsCmd(ctx, "cluster", "slots")
	_ = node.Process(ctx, slots) // the hosts of the URL are enough
	for _, slot := range slots.Val() {
		for _, n := range slot.Nodes {
			if peer := announced(n.Addr, at.informant); len(at.peers) < maxPeers && !slices.Contains(at.peers, peer) {
				at.peers = append(at.peers, peer)
			}
		}
	}
	return nil
}

// maxPeers limits the nodes that a search asks in a large Redis Cluster.
const maxPeers = 6

// announced normalizes an address as a node of a Redis Cluster announces it. An IPv6 address
// may lack its brackets, and an empty host stands for that of the informant.
func announced(addr, informant string) string {
	host, port, ok := strings.CutLast(addr, ":")
	if !ok {
		return addr
	}
	host = strings.Trim(host, "[]")
	if host == "" {
		host, _, _ = net.SplitHostPort(informant)
	}
	return net.JoinHostPort(host, port)
}
