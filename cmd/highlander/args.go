package main

import (
	"os"
	"runtime"
	"strings"
	"unsafe"

	"highlander/internal/base/safeerr"
)

// secretFlags maps each flag whose value may contain a secret to the function that overwrites the secret. A
// command is overwritten whole, because any of its words may be a token or the URL of a webhook.
var secretFlags = map[string]func(value string){
	"--cluster":     overwritePassword,
	"--health-url":  overwritePasswordAndQuery,
	"--health-cmd":  overwrite,
	"--only-if":     overwrite,
	"--notify":      overwrite,
	"--on-failure":  overwrite,
	"--on-recovery": overwrite,
}

// takeArgs returns a copy of the program's arguments, and hides the secrets of highlander's own flags in the
// originals. On Unix, the strings of os.Args are the memory from which ps shows the command line to all users of
// the host.
func takeArgs() []string {
	originals := os.Args[1:]
	if runtime.GOOS == "windows" { // the strings are copies there, and may be read-only
		return originals
	}
	args := make([]string, len(originals))
	for i, arg := range originals {
		args[i] = strings.Clone(arg)
	}

	for i := 0; i < len(args) && args[i] != "--"; i++ {
		flag, value, isJoined := strings.Cut(originals[i], "=")
		switch hide := secretFlags[flag]; {
		case hide == nil:
		case isJoined:
			hide(value)
		case i+1 < len(args):
			i++
			hide(originals[i])
		}
	}
	return args
}

// overwrite replaces the memory of text with as many x.
func overwrite(text string) {
	copy(unsafe.Slice(unsafe.StringData(text), len(text)), strings.Repeat("x", len(text)))
}

func overwritePasswordAndQuery(url string) {
	address, query, _ := strings.Cut(url, "?")
	overwritePassword(address)
	overwrite(query)
}

// overwritePassword replaces the password in the memory of url with as many x.
func overwritePassword(url string) {
	secret, shown := url, safeerr.HidePasswords(url, url)
	for len(secret) > 0 && shown != "" && secret[0] == shown[0] {
		secret, shown = secret[1:], shown[1:]
	}
	for len(secret) > 0 && shown != "" && secret[len(secret)-1] == shown[len(shown)-1] {
		secret, shown = secret[:len(secret)-1], shown[:len(shown)-1]
	}
	overwrite(secret)
}
