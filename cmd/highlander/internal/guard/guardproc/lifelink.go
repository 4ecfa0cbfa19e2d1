//go:build unix

package guardproc

import "syscall"

// lifeLink is a hard link to the node's life file, a named pipe, that exists while a command runs.
// Other nodes on this host wait for the pipe to lose its last writer, and take that as proof that the
// node has died, unless such a link exists. The guard holds the link open for writing, so that if
// highlander dies, those nodes keep waiting until the command has ended too. See package lifefile.
type lifeLink struct {
	path string // "" if the node has no life file
	fd   int    // negative if the link could not be opened
}

func holdLifeLink(path string) lifeLink {
	fd, _ := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	return lifeLink{path: path, fd: fd}
}

// remove deletes the link, and then closes it. The order matters: closing can wake the nodes that wait
// for this node's death, and they check for links only once, so a link that was still there would make
// them wait for the TTL.
func (l lifeLink) remove() {
	if l.path != "" {
		_ = syscall.Unlink(l.path)
		_ = syscall.Close(l.fd)
	}
}
