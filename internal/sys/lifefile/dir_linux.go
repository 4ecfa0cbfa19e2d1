package lifefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

const tmpfsMagic = 0x01021994

// dir is the open directory of this user. Files are opened through it, so it cannot be exchanged
// after it was checked.
type dir struct{ *os.File }

func dirPath() string { return filepath.Join(Base, "highlander-"+strconv.Itoa(os.Geteuid())) }

// openDir opens the directory of this user, if its files can be trusted.
func openDir() (dir, error) {
	if Base == "" {
		return dir{}, errors.ErrUnsupported
	}
	f, err := os.OpenFile(dirPath(), os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return dir{}, err
	}

	if err := checkDir(int(f.Fd())); err != nil {
		_ = f.Close()
		return dir{}, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return dir{f}, nil
}

func checkDir(fd int) error {
	var stat syscall.Stat_t
	var statfs syscall.Statfs_t
	switch err := errors.Join(syscall.Fstat(fd, &stat), syscall.Fstatfs(fd, &statfs)); {
	case err != nil:
		return err
	case int(stat.Uid) != os.Geteuid():
		return errors.New("it belongs to another user")
	case stat.Mode&0o077 != 0:
		return errors.New("other users have access to it")
	case statfs.Type != tmpfsMagic: // on a shared file system, each kernel knows only its own writers
		return errors.New("it is not on a tmpfs")
	}
	return nil
}

func (d dir) close() { _ = d.Close() }

// open opens a life file without waiting for its other end.
func (d dir) open(name string, mode int) (*os.File, error) {
	path := filepath.Join(d.Name(), name)
	fd, err := syscall.Openat(int(d.Fd()), name, mode|syscall.O_NONBLOCK|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}

	f := os.NewFile(uintptr(fd), path)
	if info, err := f.Stat(); err != nil || info.Mode().Type() != fs.ModeNamedPipe {
		_ = f.Close()
		return nil, fmt.Errorf("%s is not a named pipe", path)
	}
	return f, nil
}

// list returns the names that begin with prefix.
func (d dir) list(prefix string) (names []string) {
	_, _ = d.Seek(0, 0)
	all, _ := d.Readdirnames(-1)
	for _, name := range all {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names
}

// remove removes a life file, and only then its links: without them it would be a proof.
func (d dir) remove(name string) {
	if err := syscall.Unlinkat(int(d.Fd()), name); err != nil && err != syscall.ENOENT {
		return
	}
	for _, link := range d.list(name + linkSeparator) {
		_ = syscall.Unlinkat(int(d.Fd()), link)
	}
}

// isAbandoned reports whether a life file has no writer.
func isAbandoned(f *os.File) (abandoned bool) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, err := syscall.Read(int(fd), make([]byte, 1))
			abandoned = n == 0 && err == nil
		})
	}
	return abandoned
}
