package problems

import (
	"net/url"

	"highlander"
	"highlander/internal/hooks"
)

const notifyKey = "notify_fails"

// NotifyFailsHint is the hint that a node publishes to the cluster while its --notify keeps failing. It omits
// the error, because the error could contain the secret URL of a webhook.
const NotifyFailsHint hooks.Hint = notifyKey + "=true"

// problemOfNotify returns one warning for all responding nodes on which --notify keeps failing, or nil.
func problemOfNotify(members []highlander.Member) []Problem {
	var nodes []string
	for _, m := range members {
		values, _ := url.ParseQuery(m.Hint) // on an error, values still has the valid pairs
		if values.Has(notifyKey) && m.SilentSince.IsZero() {
			nodes = append(nodes, m.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	detail := "a message cannot be sent, and the log there says why"
	return []Problem{{Kind: NotifyFails, Severity: NotifyFails.severity(), Subject: listHosts(nodes), Detail: detail}}
}
