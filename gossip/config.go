package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/async"
	"highlander/internal/base/nodename"
	"highlander/internal/connect/smallfile"
	"highlander/internal/connect/statehome"
)

const (
	// DefaultLabel is the label of a cluster that was given none.
	DefaultLabel = "highlander"

	// DefaultPort is the port of a cluster URL that has none.
	DefaultPort = 7946

	// DefaultPatience is used if [Config.Patience] is zero.
	DefaultPatience = 30 * time.Second

	minPatience = time.Second
	maxPatience = time.Hour

	lastLoopbackPort = 7977 // nodes without any configuration use 127.0.0.1:7946 to this port

	maxPorts    = 64
	maxLabelLen = 255
)

// Config says how a node takes part in a cluster. The zero value is a cluster
// among the processes of this machine: each binds the first free port of
// 127.0.0.1:7946-7977 and joins the nodes on the others.
//
// A cluster without keys belongs to one user. Each user has a cluster of their own, and Acquire waits while
// another user's cluster holds the id. On Linux, the kernel names the users, and root may send requests to any
// cluster. Other systems use the file .highlander.key in the user's home, which is created if it is missing.
// [Join] fails if it cannot keep other users out.
type Config struct {
	// Name is the first part of the node's name; the host name if empty. Nodes
	// may share it: the second part is random.
	Name string

	// Label names the cluster; DefaultLabel if empty. Nodes with another label
	// cannot join it.
	Label string

	// Bind is the IP:port to listen on, TCP and UDP. Port 0 takes a free one.
	Bind string

	// Ports is how many processes of one host can use the same Config, at most 64. It sets the size
	// of a range of ports that begins at the port in Bind, and each process listens on the first
	// free port of the range. The ports in Join and Advertise then also stand for the first port of
	// such a range. The processes of a host count as one node for Quorum and Expect. If Ports is
	// zero, only the port in Bind is used.
	//
	// Every host must be able to reach every port of the range. A node whose port the other hosts
	// cannot reach does not join.
	Ports int

	// Advertise is the IP:port at which others reach this node. Set it where the host does not
	// have that address, as behind NAT. The default is Bind; if Bind is all addresses of the
	// host, the default is the local address of a connection with another node.
	Advertise string

	// Join lists nodes to join, host:port, or host if it uses the port in Bind; one is
	// enough. A host is written as in a URL, and may be a DNS name with many records. This
	// node may be among them. The search for them goes on until Close.
	Join []string

	// Keys encrypt all traffic: 16, 24 or 32 bytes each for AES-128, -192 or
	// -256. The first one encrypts, all of them decrypt.
	Keys [][]byte

	// KeyFile names a file that has the keys, in place of Keys: one per line, base64
	// or hex; a '#' begins a comment. A file that all users can write is refused. So is, at
	// the start, a file that they can read, unless it is mounted read-only into a container. It
	// is read every second, so keys can be changed while the node runs. If it is invalid then,
	// the error is logged and the keys stay as they are.
	KeyFile string

	// Expect is how many nodes must be there, this one included, before Join
	// returns: more than half of the replicas, or 1 for a node that is to start
	// alone. Zero: Join looks for a running cluster for up to 4 seconds.
	Expect int

	// Quorum is how many nodes this node must reach, itself included, to run children. Set it to
	// more than half of the replicas, and to the same value on all nodes. If it is zero, each side
	// of a netsplit runs the child. For scheduled jobs, a URL must state the quorum: see [ParseURL].
	//
	// A node that has reached too few nodes for 4 seconds stops its children with the cause
	// [highlander.ErrLeaseLost]. The side that has the quorum takes over once those children have
	// also had their time to stop. A newly started cluster waits 4 seconds longer than that before it
	// starts children, unless at least 2*Quorum-1 nodes are present.
	Quorum int

	// Patience is how long the other nodes wait before they take over this node's ids, if this node
	// stops answering while its machine still accepts connections. That happens when the process is
	// frozen, or starved of CPU time or file descriptors. Patience may be 1s to 1h; zero means
	// [DefaultPatience].
	//
	// Patience does not delay a take-over when the process has ended, which takes milliseconds, or
	// when its machine is unreachable, which takes about 3 seconds. A take-over from a frozen
	// process also takes about 3 seconds at least, even if Patience is shorter. With a Quorum, a
	// take-over also waits as described there, unless the end of the process is proved.
	Patience time.Duration

	// State is the path of a folder in which this node keeps the history and the checkpoints of all
	// ids, so that they survive a restart of all nodes. The folder is created if it is missing, and
	// the path may begin with "~/".
	//
	// If State is empty, a program that has jobs or checkpoints uses an optional folder of its own below
	// $STATE_DIRECTORY, $XDG_STATE_HOME or ~/.local/state (docs/reference/embedded.md). Other programs,
	// tests, and nodes on port 0 keep that data only in memory.
	//
	// [Join] fails if the folder has a damaged file, belongs to a cluster with another Label, or is
	// in use by another node. With Ports or StateOptional, the node starts although the folder is in
	// use, and takes the folder over when the other node ends. Saving a checkpoint on this node fails
	// if the checkpoint cannot be written to the folder.
	State string

	// StateOptional makes problems with the State folder warnings in the log instead of errors. The
	// node then sets damaged files aside, runs without a folder that it cannot open, and keeps in
	// memory what it cannot write.
	StateOptional bool

	// Insecure opens a cluster without Keys or a KeyFile to all users of the host, and allows an
	// address beyond loopback.
	Insecure bool

	// Logger is where membership and take-overs are logged; slog.Default() if
	// nil.
	Logger *slog.Logger

	// Port is a port that is open already, in place of Bind. Close closes it, and so does a
	// Join that fails. With Ports, keep Bind, and open the port with [Config.Listen].
	Port *Port

	folderOwner statehome.Owner // from the context of Join

	local bool // Join is all ports that other nodes may have

	missingQuorum error // nil unless the Config is from a URL that needs a quorum for jobs

	userKey []byte // see user_key.go

	// Tests change these.
	home        string        // the directory of the user key, which Linux then uses too
	peerTimeout time.Duration // coordinator.PeerTimeout
	aloneAfter  time.Duration // the constant of that name
}

// withDefaults returns cfg with its empty fields filled in, or what is wrong
// with it.
func (cfg Config) withDefaults() (Config, error) {
	if err := cfg.check(); err != nil {
		return cfg, fmt.Errorf("gossip: %w", err)
	}
	name, err := nodename.OrHost("name", cfg.Name)
	if err != nil {
		return cfg, fmt.Errorf("gossip: %w", err)
	}
	cfg.Name = name
	if cfg.Label == "" {
		cfg.Label = DefaultLabel
	}
	cfg.Patience = cmp.Or(cfg.Patience, DefaultPatience)
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	cfg.Logger = async.Logger(cfg.Logger)
	cfg.peerTimeout, cfg.aloneAfter = cmp.Or(cfg.peerTimeout, coordinator.PeerTimeout), cmp.Or(cfg.aloneAfter, aloneAfter)
	cfg.Join = slices.Clone(cfg.Join)
	bind, _ := parseIPPort(cfg.Bind)
	for i, addr := range cfg.Join {
		cfg.Join[i], _ = withPort(addr, cmp.Or(bind.Port(), DefaultPort)) // was checked
	}
	if cfg.Bind == "" && len(cfg.Join) == 0 && (cfg.Port == nil || slices.Contains(loopbackPorts(), cfg.Port.Addr().String())) {
		cfg.Join, cfg.local = loopbackPorts(), true
	}
	if cfg.local || len(cfg.Join) == 0 && strings.HasSuffix(cfg.Bind, ":0") { // no other node can know a port that the system has just chosen
		cfg.aloneAfter = -1
	}
	if cfg, err = cfg.withPrivacy(); err != nil {
		return cfg, fmt.Errorf("gossip: %w", err)
	}
	return cfg, nil
}

// check returns the first error in cfg. The error names a field like the parameter of a cluster
// URL: key-file for KeyFile.
func (cfg Config) check() error {
	if err := nodename.Check("name", cfg.Name); err != nil {
		return err
	}
	if len(cfg.Label) > maxLabelLen {
		return fmt.Errorf("label has %d bytes; at most %d are allowed", len(cfg.Label), maxLabelLen)
	}
	if !utf8.ValidString(cfg.Label) {
		return fmt.Errorf("label %q: it must be UTF-8", cfg.Label)
	}
	if cfg.Expect < 0 {
		return fmt.Errorf("expect is %d; it must not be negative", cfg.Expect)
	}
	if cfg.Quorum < 0 {
		return fmt.Errorf("quorum is %d; it must not be negative", cfg.Quorum)
	}
	if cfg.Patience != 0 && (cfg.Patience < minPatience || cfg.Patience > maxPatience) {
		return badPatience(cfg.Patience.String())
	}
	return cmp.Or(cfg.checkAddresses(), cfg.checkPorts(), cfg.checkKeys())
}

func badPatience(value string) error {
	return fmt.Errorf("patience=%s: 1s to 1h are allowed, such as 30s", value)
}

func (cfg Config) checkAddresses() error {
	bind := cfg.Bind
	if cfg.Port != nil {
		bind = cfg.Port.Addr().String()
	}
	if bind != "" && (cfg.Port == nil || cfg.Port.isReal()) {
		addr, err := parseIPPort(bind)
		if err != nil {
			return fmt.Errorf("bind address %q: %w", bind, err)
		}
		if !addr.Addr().IsLoopback() && !cfg.hasKeys() && !cfg.Insecure {
			remedy := "set key-file (in a shell, quote the URL), or insecure=true"
			if cfg.Port != nil {
				remedy = "set Config.KeyFile, or Config.Insecure"
			}
			return fmt.Errorf("bind address %s is reachable from other machines, and there is no key; %s to do without", bind, remedy)
		}
	}
	if cfg.Advertise != "" {
		switch addr, err := parseIPPort(cfg.Advertise); {
		case err != nil:
			return fmt.Errorf("advertise %q: %w", cfg.Advertise, err)
		case addr.Port() == 0 || addr.Addr().IsUnspecified():
			return fmt.Errorf("advertise %q: others cannot reach that; an IP and a port other than 0 are needed", cfg.Advertise)
		}
	}
	for _, addr := range cfg.Join {
		if _, err := withPort(addr, DefaultPort); err != nil {
			return fmt.Errorf("join %q: %w", addr, err)
		}
	}
	return nil
}

func (cfg Config) hasKeys() bool { return len(cfg.Keys) > 0 || cfg.KeyFile != "" }

func (cfg Config) checkKeys() error {
	for i, key := range cfg.Keys {
		if err := memberlist.ValidateKey(key); err != nil {
			return fmt.Errorf("key %d has %d bytes; 16, 24 and 32 are allowed", i+1, len(key))
		}
	}
	if cfg.KeyFile == "" {
		return nil
	}
	if len(cfg.Keys) > 0 {
		return errors.New("keys and key-file are both set; one of them is allowed")
	}
	_, err := readKeyFile(cfg.KeyFile)
	if err == nil {
		err = checkReaders(cfg.KeyFile)
	}
	if err != nil {
		if isKeyItself(cfg.KeyFile) {
			return errors.New("key-file is a key, not the path of a file; put the key into a file, or into " + KeyEnv)
		}
		return smallfile.Error{Err: fmt.Errorf("key-file %s: %w", cfg.KeyFile, err)}
	}
	return nil
}

// loopbackPorts returns the addresses that nodes without any configuration use.
func loopbackPorts() (addrs []string) {
	for port := DefaultPort; port <= lastLoopbackPort; port++ {
		addrs = append(addrs, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	}
	return addrs
}

func parseIPPort(text string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddrPort(text)
	if err != nil {
		err = errors.New("IP:PORT is allowed, such as 127.0.0.1:7946")
	}
	return addr, err
}

// withPort returns addr as HOST:PORT, with the given port if it has none. Without a port, an IPv6
// address needs no brackets.
func withPort(addr string, otherwise uint16) (string, error) {
	if ip, err := netip.ParseAddr(addr); err == nil && !strings.Contains(ip.Zone(), ":") {
		return netip.AddrPortFrom(ip, otherwise).String(), nil
	}
	if !strings.Contains(addr, ":") || strings.HasSuffix(addr, "]") {
		addr += ":" + strconv.Itoa(int(otherwise))
	}

	host, port, err := net.SplitHostPort(addr)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || n == 0 || host == "" || strings.Contains(host, "..") || strings.ContainsAny(host, " /@") {
		return "", errors.New("HOST and HOST:PORT are allowed, with a port other than 0")
	}
	return net.JoinHostPort(host, port), nil
}
