//go:build unix

package guardproc

import (
	"errors"
	"os"
	"slices"
	"syscall"
)

// AsScript returns the command that runs c with /bin/sh, if the start of c has failed with err because its
// program is a script without "#!". This is what execvp(3) does, and so env and flock.
//
// Like a shell, it takes a file with a NUL byte in its first line for a binary. So a program for another
// processor keeps its error, instead of being read as shell code.
func (c Command) AsScript(err error) (_ Command, isScript bool) {
	if !errors.Is(err, syscall.ENOEXEC) {
		return c, false
	}
	path := c.Path
	if c.Dir != "" && path[0] != '/' {
		path = c.Dir + "/" + path
	}
	file, err := os.Open(path)
	if err != nil {
		return c, false
	}
	defer func() { _ = file.Close() }()

	head := make([]byte, 128)
	n, _ := file.Read(head) // an empty file is a script too
	if nul := slices.Index(head[:n], 0); nul >= 0 && !slices.Contains(head[:nul], '\n') {
		return c, false
	}
	c.Path, c.Args = "/bin/sh", append([]string{"sh", "--", c.Path}, c.Args[min(1, len(c.Args)):]...)
	return c, true
}
