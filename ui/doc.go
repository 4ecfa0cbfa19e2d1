// Package ui shows a cluster as a web page: does each id run exactly once, on which node,
// since when, who is next, what has happened, and how the runs of scheduled jobs went.
//
//	page := ui.New(ui.Of(cluster), ui.Options{})
//	server.RegisterOnShutdown(page.Close)
//	http.Handle("/highlander/", http.StripPrefix("/highlander", page))
//
// The page has no login. Whoever can open it sees the ids, the nodes, their addresses, and the
// errors of scheduled jobs, so serve it where your metrics are. With
//
//	ui.Options{Move: ui.MoveOf(cluster)}
//
// they can also move an id to another node.
package ui
