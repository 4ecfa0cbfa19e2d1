// Package ui shows a cluster as a web page: does each id run exactly once, on which node,
// since when, who is next, what has happened, and how the runs of scheduled jobs went.
//
//	page := ui.New(ui.Of(cluster), ui.Options{})
//	server.RegisterOnShutdown(page.Close)
//	http.Handle("/highlander/", http.StripPrefix("/highlander", page))
//
// Who can open the page can see the ids, the nodes, their addresses, and the errors of
// scheduled jobs. Put it where your metrics are.
package ui
