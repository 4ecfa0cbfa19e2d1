package problems

// problemOfNotify returns one warning for all responding nodes on which --notify keeps failing, or nil.
func problemOfNotify(members []member) []Problem {
	var nodes []string
	for _, m := range members {
		if m.hint.NotifyFails && m.SilentSince.IsZero() {
			nodes = append(nodes, m.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	detail := "a message cannot be sent, and the log there says why"
	return []Problem{{Kind: NotifyFails, Severity: NotifyFails.severity(), Subject: listHosts(nodes), Detail: detail}}
}
