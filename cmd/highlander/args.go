package main

import (
	"os"
	"slices"
	"strings"
	"unsafe"

	"highlander/internal/base/safeerr"
)

// urlFlags are the flags whose values are URLs. A command needs no hiding: ps shows it whenever it runs.
var urlFlags = []string{"--cluster", "--health-url"}

// takeArgs returns a copy of the program's arguments, and hides the passwords of the URLs in the originals. On
// Unix, the strings of os.Args are the memory from which ps shows the command line to all users of the host.
func takeArgs() (args []string) {
	for i, arg := range os.Args[1:] {
		args = append(args, strings.Clone(arg))
		if flag, url, _ := strings.Cut(arg, "="); slices.Contains(urlFlags, flag) {
			overwritePassword(url)
		} else if previous := os.Args[i]; slices.Contains(urlFlags, previous) {
			overwritePassword(arg)
		}
	}
	return args
}

// overwritePassword replaces the password in the memory of url with as many x.
func overwritePassword(url string) {
	secret, shown := unsafe.Slice(unsafe.StringData(url), len(url)), safeerr.HidePasswords(url, url)
	for len(secret) > 0 && shown != "" && secret[0] == shown[0] {
		secret, shown = secret[1:], shown[1:]
	}
	for len(secret) > 0 && shown != "" && secret[len(secret)-1] == shown[len(shown)-1] {
		secret, shown = secret[:len(secret)-1], shown[:len(shown)-1]
	}
	copy(secret, strings.Repeat("x", len(secret)))
}
