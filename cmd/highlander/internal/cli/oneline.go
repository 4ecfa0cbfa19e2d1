package cli

import (
	"strings"

	"highlander/internal/base/safeerr"
)

// OneLine escapes line breaks, other control characters and bidi controls, as text may come from
// the user or from the network.
func OneLine(text string) string {
	return strings.ReplaceAll(safeerr.Escape(text), "\n", `\n`)
}
