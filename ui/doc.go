// Package ui shows a cluster as a web page: whether the work is being done, and if not, why; where
// each worker and scheduled job runs; and what has happened.
//
//	page := ui.New(ui.Of(cluster), ui.Options{})
//	server.RegisterOnShutdown(page.Close)
//	http.Handle("/highlander/", http.StripPrefix("/highlander", page))
//
// The page has no login. Whoever can open it sees the ids, the nodes, their addresses, and the
// errors and last output of what has failed, so serve it where your metrics are. With
//
//	ui.Options{Move: cluster.Move, Jobs: cron.NewClient(cluster), Forget: cluster.Forget}
//
// they can also move an id to another node, run, stop, pause and resume jobs, and forget an id
// that has no holder. Set [Options.AllowHosts] too: without it, the page has no guard against DNS
// rebinding.
package ui
