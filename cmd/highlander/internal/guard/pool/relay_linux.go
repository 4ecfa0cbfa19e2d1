package pool

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// openTerminalLike opens a pseudo-terminal with the same window size as terminal. The pseudo-terminal
// is in raw mode and passes all bytes unchanged, because the real terminal processes them afterwards.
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

// copyTerminalSize copies the window size from one terminal to another. It does nothing if either file
// is not a terminal.
func copyTerminalSize(to, from *os.File) {
	if size, err := unix.IoctlGetWinsize(int(from.Fd()), unix.TIOCGWINSZ); err == nil {
		_ = unix.IoctlSetWinsize(int(to.Fd()), unix.TIOCSWINSZ, size) // programs also work without a window size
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

// journalEnviron returns a setting of JOURNAL_STREAM that identifies pipe, if the variable currently
// identifies stream, to which pipe is copied. Otherwise it returns nil. systemd sets the variable to
// the device and inode of its connection to the journal. Programs compare it with their own output to
// decide whether to prefix their lines with a priority.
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
