package pool

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// openTerminalLike opens a pseudo-terminal that has the current size of a terminal. It passes all
// bytes unchanged, since that terminal processes them.
func openTerminalLike(terminal *os.File) (read, write *os.File, err error) {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	read = os.NewFile(uintptr(master), "pseudo-terminal")
	if write, err = openSlave(master); err != nil {
		_ = read.Close()
		return nil, nil, err
	}
	copyTerminalSize(write, terminal)
	return read, write, nil
}

// copyTerminalSize does nothing unless both files are terminals.
func copyTerminalSize(to, from *os.File) {
	if size, err := unix.IoctlGetWinsize(int(from.Fd()), unix.TIOCGWINSZ); err == nil {
		_ = unix.IoctlSetWinsize(int(to.Fd()), unix.TIOCSWINSZ, size) // programs cope without a size
	}
}

func openSlave(master int) (*os.File, error) {
	if err := unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0); err != nil {
		return nil, err
	}
	number, err := unix.IoctlGetUint32(master, unix.TIOCGPTN)
	if err != nil {
		return nil, err
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_WRONLY|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	if _, err := term.MakeRaw(int(slave.Fd())); err != nil {
		_ = slave.Close()
		return nil, err
	}
	return slave, nil
}

// journalEnviron makes JOURNAL_STREAM name pipe, if it names the stream that pipe leads to. Programs
// compare the variable with their output to decide whether to give their lines a priority.
func journalEnviron(stream, pipe *os.File) []string {
	const name = "JOURNAL_STREAM"
	if value := os.Getenv(name); value == "" || value != deviceAndInode(stream) {
		return nil
	}
	return []string{name + "=" + deviceAndInode(pipe)}
}

func deviceAndInode(file *os.File) string {
	info, err := file.Stat()
	if err != nil {
		return ""
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
