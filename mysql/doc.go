// Package mysql keeps the leases of a cluster in a table of MySQL or MariaDB: see docs/clusters/mysql.md.
// Package store describes how leases work.
//
// These servers cannot notify a client, so each node polls. Every statement commits by itself:
// a node that freezes or is cut off never holds a lock that other nodes need.
//
// Importing the package lets highlander.Open accept its URLs:
//
//	import _ "highlander/mysql"
//
//	cluster, err := highlander.Open(ctx, "mysql://app@db/highlander")
//
// [Open] also takes options, and [New] takes the program's own pool.
package mysql
