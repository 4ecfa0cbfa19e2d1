package main

import (
	"os"
	"strings"
	"unsafe"

	"highlander/internal/base/safeerr"
)

// takeArgs returns a copy of the program's arguments, and hides the passwords in the originals. On Unix, the
// strings of os.Args are the memory from which ps shows the command line to all users of the host.
func takeArgs() (args []string) {
	for _, arg := range os.Args[1:] {
		args = append(args, strings.Clone(arg))
		if shown := safeerr.HidePasswords(arg, arg); shown != arg {
			copy(unsafe.Slice(unsafe.StringData(arg), len(arg)), shown+strings.Repeat(" ", len(arg)))
		}
	}
	return args
}
