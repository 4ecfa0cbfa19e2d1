package gossip

import (
	"testing"

	"highlander/internal/test/suite"
)

func TestURLThatOtherHostsCanReachNeedsAQuorumForJobs(t *testing.T) {
	for url, wantRefusal := range map[string]bool{
		"gossip://:7946?insecure=true":                           true,
		"gossip://10.0.0.1?insecure=true&join=h1,h2,h3&expect=2": true,
		"gossip://[::]?insecure=true&state=/quorum%3D2":          true,
		"gossip://localhost?advertise=10.0.0.1:7946":             true,

		"gossip://:7946?insecure=true&quorum=0": false,
		"gossip://:7946?insecure=true&quorum=2": false,
		"gossip://":                             false,
		"gossip://[::1]":                        false,
		"gossip://127.0.0.2?join=127.0.0.3":     false,
	} {
		cfg, err := ParseURL(url)
		suite.Must(t, err)
		if err := cfg.checkJobs(); (err != nil) != wantRefusal {
			t.Errorf("%s: %v", url, err)
		}
		cfg.Quorum = 2
		if err := cfg.checkJobs(); err != nil {
			t.Errorf("%s, with a Quorum that was set afterwards: %v", url, err)
		}
	}

	if err := (Config{Bind: "0.0.0.0:7946"}).checkJobs(); err != nil {
		t.Errorf("a Config that is not from a URL: %v", err)
	}
}
