//go:build unix

package compat

import (
	"regexp"
	"strings"
	"testing"
)

// The help lists every parameter. A test of the command checks that the parsers accept them.
func TestURLParametersStay(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		want := urlSyntaxOf(t, old)
		must(t, containsAll(want, []string{"ride-out=", "gossip://quorum=", "gossip://state=", "nats://password-file=", "valkey://"}))
		must(t, containsAll(want, []string{"gossip://ports="}))
		must(t, containsAll(urlSyntaxOf(t, current), want))
	})
}

var (
	urlScheme    = regexp.MustCompile(`[a-z+]+://`)
	urlParameter = regexp.MustCompile(`(?m)^  ([\w-]+=)\S+  `)
)

// urlSyntaxOf returns the schemes and parameters in "help clusters". Each parameter follows the first
// scheme of its section, if that has one.
func urlSyntaxOf(t *testing.T, r *release) []string {
	help, err := r.run(t, "help", "clusters")
	must(t, err)

	facts := urlScheme.FindAllString(help, -1)
	for section := range strings.SplitSeq(help, "\n---") {
		for _, match := range urlParameter.FindAllStringSubmatch(section, -1) {
			facts = append(facts, urlScheme.FindString(section)+match[1])
		}
	}
	return facts
}
