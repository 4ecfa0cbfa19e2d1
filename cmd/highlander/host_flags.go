package main

import (
	"strings"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/connect/hostguard"
)

// hostFlags are the host names under which a subcommand serves the page.
type hostFlags struct{ allowed []string }

func (f *hostFlags) add(set *pflag.FlagSet) {
	set.StringArrayVar(&f.allowed, "allow-host", nil, "answer HTTP requests for the host `NAME`, such as a proxy's, and otherwise only for localhost and IP addresses; may be repeated")
}

// check validates the names. Addr is the value of --http.
func (f *hostFlags) check(addr string) error {
	for _, value := range f.allowed {
		if strings.Contains(value, "@") { // the error does not show the value, which may have a password
			return cli.UsageErrorf("--allow-host has a user name; a host name such as ops.example.com is allowed")
		}
		if _, err := hostguard.Parse(value); err != nil {
			return cli.UsageErrorf("--allow-host %q: %w", value, err)
		}
	}
	if len(f.allowed) > 0 && addr == "" {
		return cli.UsageErrorf("--allow-host has no effect without --http")
	}
	return nil
}
