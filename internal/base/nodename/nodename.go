// Package nodename makes the names of nodes, NAME#INCARNATION: NAME is what the
// user calls the node, by default its host, and INCARNATION is random, so that two
// processes of one host differ, and a process from the one before it.
package nodename

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxLen is the length of the longest NAME, in bytes.
const MaxLen = 128

// Check returns what is wrong with a NAME; nil if nothing is. The error names
// the field that the user wrote it in.
func Check(field, name string) error {
	switch {
	case len(name) > MaxLen:
		return fmt.Errorf("%s has %d bytes; at most %d are allowed", field, len(name), MaxLen)
	case strings.ContainsFunc(name, isForbidden):
		return fmt.Errorf("%s %q: '#', spaces and control characters are not allowed", field, name)
	case !utf8.ValidString(name):
		return fmt.Errorf("%s %q is not UTF-8", field, name)
	}
	return nil
}

func isForbidden(r rune) bool { return r == '#' || unicode.IsControl(r) || unicode.IsSpace(r) }

// OrHost returns the NAME that the user has given, or that of the host.
func OrHost(field, name string) (string, error) {
	if name != "" {
		return name, Check(field, name)
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("%s is empty and the host name is not known: %w", field, err)
	}
	return host, Check("the name of the host", host)
}

// New returns the name of a node that starts now.
func New(name string) string {
	var incarnation [8]byte
	_, _ = rand.Read(incarnation[:]) // it does not fail
	return fmt.Sprintf("%s#%x", name, incarnation)
}

// Host returns the NAME of a node, which the processes of one host share.
func Host(full string) string {
	name, _, _ := strings.Cut(full, "#")
	return name
}

// Is says whether a user means a node: by all of its name, or by NAME alone.
func Is(full, wanted string) bool { return wanted == full || wanted == Host(full) }

// CheckFull returns what is wrong with the name of a node, as another node has sent it.
func CheckFull(full string) error {
	name, incarnation, _ := strings.Cut(full, "#")
	if _, err := hex.DecodeString(incarnation); err != nil || len(incarnation) != 16 {
		return fmt.Errorf("node name %q is not NAME#INCARNATION", full)
	}
	return Check("node name", name)
}
