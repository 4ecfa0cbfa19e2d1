package lifefile

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"highlander/internal/base/retry"
)

// teardownTime is how long the kernel may take to end the processes of a PID namespace. It closes
// the files of the first process before it kills the others.
const teardownTime = 400 * time.Millisecond

var errRemoved = errors.New("its life file was removed")

// Neighbour is a node in another process of this host and user.
type Neighbour struct {
	name    string
	pipe    *os.File
	stopped bool
	endedAt time.Time
}

// Find returns a node as a neighbour, or nil if it is none. Call [Neighbour.AwaitDeath] once.
func Find(node string) *Neighbour {
	name := fileName(node)
	if _, isOwn := held.Load(name); isOwn {
		return nil
	}
	d, err := openDir()
	if err != nil {
		return nil
	}
	defer d.close()

	pipe, err := d.open(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	return &Neighbour{name: name, pipe: pipe}
}

// AwaitDeath returns nil once it is proved that nothing of the node runs any more. It returns an
// error when that cannot be proved, or when ctx ends.
func (n *Neighbour) AwaitDeath(ctx context.Context) error {
	defer func() { _ = n.pipe.Close() }()
	defer context.AfterFunc(ctx, func() { _ = n.pipe.SetReadDeadline(time.Unix(1, 0)) })()
	if _, err := io.Copy(io.Discard, n.pipe); err != nil {
		return err
	}

	d, err := openDir()
	if err != nil {
		return err
	}
	defer d.close()

	n.endedAt = time.Now()
	if info, err := n.pipe.Stat(); err == nil {
		n.stopped = info.Mode()&markStopped != 0
		if info.Mode()&markDated != 0 {
			n.endedAt = info.ModTime()
		}
	}

	// The links are counted first. If the file still has its name after that, it was one of them.
	linked := hasLinks(n.pipe)
	named, err := d.open(n.name, os.O_RDONLY)
	if err != nil {
		return errRemoved
	}
	_ = named.Close()
	if !linked {
		return nil
	}
	return n.awaitContainer(ctx, d)
}

// HasStopped reports whether the node whose end AwaitDeath has proved had stopped in good order.
func (n *Neighbour) HasStopped() bool { return n.stopped }

// EndedAt returns when that node has stopped, or when this host first found it dead.
func (n *Neighbour) EndedAt() time.Time { return n.endedAt }

// awaitContainer returns nil if the commands of the dead node have ended with its container.
func (n *Neighbour) awaitContainer(ctx context.Context, d dir) error {
	links := d.list(n.name + linkSeparator)
	if len(links) == 0 {
		return ErrCommands
	}

	theirs := parseContainer(links[0][strings.LastIndex(links[0], linkSeparator)+1:])
	switch {
	case ownContainer().replaces(theirs):
		return nil
	case !theirs.isInit:
		return ErrCommands
	case !retry.Sleep(ctx, teardownTime):
		return context.Cause(ctx)
	}
	return nil
}

func hasLinks(f *os.File) bool {
	info, err := f.Stat()
	return err != nil || info.Sys().(*syscall.Stat_t).Nlink > 1
}

// HasCommands reports whether the life file of a node shows a command that may still be running.
func HasCommands(node string) bool {
	d, err := openDir()
	if err != nil {
		return false
	}
	defer d.close()
	return len(d.list(fileName(node)+linkSeparator)) > 0
}
