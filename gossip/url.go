package gossip

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"highlander/internal/clusterurl"
)

// params are the parameters of a cluster URL, in the order of the documentation.
func (cfg *Config) params() []clusterurl.Param {
	return []clusterurl.Param{
		{Name: "join", Set: func(value string) error {
			cfg.Join = strings.Split(value, ",")
			return nil
		}},
		clusterurl.String("name", &cfg.Name),
		clusterurl.String("label", &cfg.Label),
		clusterurl.String("key-file", &cfg.KeyFile),
		{Name: "expect", Set: func(value string) error {
			n, err := strconv.ParseUint(value, 10, 16)
			if err != nil {
				return fmt.Errorf("expect=%s: a number of nodes, 0 to 65535, is allowed", value)
			}
			cfg.Expect = int(n)
			return nil
		}},
		{Name: "patience", Set: func(value string) error {
			d, err := time.ParseDuration(value)
			if err != nil || d < minPatience || d > maxPatience {
				return badPatience(value)
			}
			cfg.Patience = d
			return nil
		}},
		clusterurl.String("advertise", &cfg.Advertise),
		{Name: "insecure", Set: func(value string) error {
			if value != "true" && value != "false" {
				return fmt.Errorf("insecure=%s: true and false are allowed", value)
			}
			cfg.Insecure = value == "true"
			return nil
		}},
		clusterurl.Removed("quorum", "for never two children keep the leases on a server, such as postgres:// or etcd://; to start only with N nodes use expect=N"),
		clusterurl.Removed("ttl", "embedded leases do not expire; patience= sets how long the others wait for a slow node"),
		clusterurl.Removed("observer", `"highlander status", "highlander ui" and gossip.Look read a cluster without joining it`),
	}
}

// ParseURL returns the Config that a cluster URL stands for:
//
//	gossip://IP:PORT?join=A,B&name=N&label=L&key-file=F&expect=3&patience=30s&advertise=IP:PORT&insecure=true
//
// All parts but the scheme may be left out; a port that is left out is
// DefaultPort. gossip:// alone is the cluster of the zero Config. All fields are
// checked as Join does, the key file included.
func ParseURL(raw string) (Config, error) {
	var cfg Config
	u, err := clusterurl.ParseAs("gossip://IP:PORT?key-file=FILE", raw, cfg.params()...)
	if err == nil {
		cfg.Bind = u.Host
		if u.Host != "" && u.Port() == "" {
			cfg.Bind = net.JoinHostPort(u.Hostname(), strconv.Itoa(DefaultPort))
		}
		err = cfg.check()
	}
	if err != nil {
		return Config{}, fmt.Errorf("gossip: cluster URL: %w", err)
	}
	return cfg, nil
}
