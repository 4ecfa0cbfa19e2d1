package main

import (
	"strings"
	"testing"
)

func TestBadValuesOfAllowHost(t *testing.T) {
	for _, test := range []struct{ value, addr, want string }{
		{"*.example.com", "7980", `--allow-host "*.example.com": a host name such as`},
		{"two names", "7980", `--allow-host "two names": a host name such as`},
		{"https://oncall:secret@ops.example.com", "7980", "a host name such as"},
		{"oncall:secret@ops.example.com", "7980", "a host name such as"},
		{"ops.example.com", "", "no effect without --http"},
	} {
		flags := hostFlags{allowed: []string{test.value}}
		err := flags.check(test.addr)
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q and no password", test.value, err, test.want)
		}
	}
}
