//go:build unix

package guardproc

import "syscall"

// lifeLink is a command's link to the life file of its node: see package lifefile. While it exists,
// the death of highlander is no proof. While the guard holds it open, other nodes keep waiting for one.
type lifeLink struct {
	path string // "" if there is none
	fd   int    // negative if it could not be opened
}

func holdLifeLink(path string) lifeLink {
	fd, _ := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	return lifeLink{path: path, fd: fd}
}

// remove removes the link before it closes it, which wakes those nodes.
func (l lifeLink) remove() {
	if l.path != "" {
		_ = syscall.Unlink(l.path)
		_ = syscall.Close(l.fd)
	}
}
