// Package lifefile proves the death of a node to the other nodes of its host.
//
// A node holds a named pipe in /dev/shm open for writing: its life file. The kernel closes it when
// the process is gone, and not while it is frozen. The proof is positive: the file is there, and
// has no writer. A missing file proves nothing. Unlike a lock, a pipe can be waited for without a
// thread and without polling.
//
// A node whose commands may outlive it adds a hard link to its file for each of them, and the link
// is removed when nothing of the command is left. While a file has such a link, it is a proof only
// if the container of the node has ended.
//
// Each user has one directory for the nodes of all clusters. Only Linux has life files.
package lifefile

import "errors"

// ErrCommands says that a node has died, and its commands may have survived it.
var ErrCommands = errors.New("its commands may still be running")

// Base is where the users' directories are. Tests and benchmarks change it before they start a
// node, to put a process on a host of its own; "" is a host without life files.
var Base = "/dev/shm"
