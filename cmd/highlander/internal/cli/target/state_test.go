package target

import (
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestDefaultState(t *testing.T) {
	both := "first" + string(filepath.ListSeparator) + "second"
	for _, test := range []struct {
		url, dirs, name string
		want            string
		optional        bool
	}{
		{"", "", "mailer", "", false},
		{"", "lib", "mailer", "lib/highlander-mailer", true},
		{"gossip://", both, "mailer", "first/highlander-mailer", true},
		{"gossip://", "lib", "../a/b", "lib/highlander-..%2Fa%2Fb", true},
		{"gossip://", "lib", strings.Repeat("a", 200), "lib/highlander-" + strings.Repeat("a", 150) + "-c2a908d98f5df987", true},
		{"gossip://?state=own", "lib", "mailer", "own", false},
		{"gossip://localhost?ports=8&state=own", "lib", "mailer", "own/highlander-mailer", false},
		{"gossip://localhost?ports=8", "lib", "mailer", "lib/highlander-mailer", true},
	} {
		c, err := Parse("--cluster", test.url, suite.Logger())
		suite.Must(t, err)
		c.ChooseStateFolder(test.dirs, test.name)
		if got := filepath.ToSlash(c.gossip.State); got != test.want || c.gossip.StateOptional != test.optional {
			t.Errorf("%+v: the folder is %q, optional: %t", test, got, c.gossip.StateOptional)
		}
	}
}
