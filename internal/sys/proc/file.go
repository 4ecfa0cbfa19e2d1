//go:build linux

package proc

import (
	"os"
	"slices"
	"strconv"
	"syscall"
)

func path(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// readFile appends a file to buffer. Package os does the same at several times the cost.
func readFile(path string, buffer []byte) ([]byte, bool) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, false
	}
	defer func() { _ = syscall.Close(fd) }()
	for {
		buffer = slices.Grow(buffer, 1)
		n, err := syscall.Read(fd, buffer[len(buffer):cap(buffer)])
		if n <= 0 {
			return buffer, err == nil
		}
		buffer = buffer[:len(buffer)+n]
	}
}

// lineAfter returns the rest of the first line of a file that begins with prefix, or "".
func lineAfter(path, prefix string) string {
	rest, _ := readFile(path, make([]byte, 0, 2048))
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = cut(rest, '\n')
		if len(line) >= len(prefix) && string(line[:len(prefix)]) == prefix {
			return string(line[len(prefix):])
		}
	}
	return ""
}

// numberedEntries returns the names in a directory that are numbers.
func numberedEntries(path string) (numbers []int) {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = dir.Close() }()
	names, _ := dir.Readdirnames(-1)
	for _, name := range names {
		if number, err := strconv.Atoi(name); err == nil {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// cut is like bytes.Cut, which the guard must not import.
func cut(data []byte, separator byte) (before, after []byte, found bool) {
	if i := slices.Index(data, separator); i >= 0 {
		return data[:i], data[i+1:], true
	}
	return data, nil, false
}
