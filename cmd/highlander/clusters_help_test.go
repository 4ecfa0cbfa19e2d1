package main

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli/target"
	"highlander/internal/connect/driver"
)

func TestClustersHelpNamesEachSchemeAndFitsATerminal(t *testing.T) {
	help := command(t, "help", "clusters")
	if !strings.Contains(strings.Join(strings.Fields(command(t, "run", "--help")), " "), `"highlander help clusters"`) {
		t.Error("the help of run does not refer to the help on clusters")
	}
	for _, scheme := range driver.Schemes() {
		if !strings.Contains(help, scheme+"://") {
			t.Errorf("the help does not name %s", scheme)
		}
	}
	for line := range strings.SplitSeq(help, "\n") {
		if len(line) > 80 {
			t.Errorf("a line is too wide for a terminal: %s", line)
		}
	}
}

// The parsers of PostgreSQL and Redis cannot list their parameters. So this test misses an undocumented
// parameter of theirs whose name no other kind of cluster has.
func TestClustersHelpListsTheParametersThatTheParsersAccept(t *testing.T) {
	schemes := map[string]string{
		"Embedded cluster": "gossip", "PostgreSQL": "postgres", "MySQL and MariaDB": "mysql", "Redis and Valkey": "redis",
		"etcd": "etcd", "NATS": "nats", "Kubernetes": "kubernetes",
	}
	sections := paramsByHeading(clustersHelp)
	candidates := slices.Concat(slices.Collect(maps.Values(sections))...)
	for _, scheme := range schemes {
		_, allowed, _ := strings.Cut(urlError(scheme, "x=y"), "allowed are ")
		allowed, _, _ = strings.Cut(allowed, ", and ")
		candidates = append(candidates, strings.Fields(strings.ReplaceAll(allowed, ",", ""))...)
	}
	slices.Sort(candidates)
	candidates = slices.Compact(candidates)

	for heading, scheme := range schemes {
		listed := slices.Concat(sections["All clusters"], sections[heading])
		if scheme != "gossip" {
			listed = append(listed, sections["All servers"]...)
		}
		for _, name := range candidates {
			if scheme == "redis" && name == "addr" {
				continue // it may be repeated
			}
			// A parser refuses the repetition of its own parameters, whatever their values.
			isAccepted := strings.Contains(urlError(scheme, name+"=a&"+name+"=a"), "is given 2 times")
			if isListed := slices.Contains(listed, name); isAccepted != isListed {
				t.Errorf("parameter %s of %s://: accepted is %v, but listed in the help is %v", name, scheme, isAccepted, isListed)
			}
		}
	}
}

// paramsByHeading returns the names of the parameters that each section of a help text lists.
func paramsByHeading(help string) map[string][]string {
	headingOrParam := regexp.MustCompile(`(?m)^(.+)\n---|^  ([\w-]+)=\S+  `)
	params := map[string][]string{}
	var heading string
	for _, match := range headingOrParam.FindAllStringSubmatch(help, -1) {
		if match[1] != "" {
			heading = match[1]
		} else {
			params[heading] = append(params[heading], match[2])
		}
	}
	return params
}

// urlError returns the error for a URL with the given query, or "". Parsing opens no connection.
func urlError(scheme, query string) string {
	location := "127.0.0.1:1/0"
	if scheme == "gossip" {
		location = "127.0.0.1:0"
	}
	c, err := target.Parse("--cluster", scheme+"://"+location+"?"+query, quietLog)
	if err != nil {
		return err.Error()
	}
	c.Close()
	return ""
}
