package nodename_test

import (
	"os"
	"strings"
	"testing"

	"highlander/internal/base/nodename"
)

func TestNamesAreChecked(t *testing.T) {
	for name, want := range map[string]string{
		"":                       "",
		"häns-1.example.org":     "",
		strings.Repeat("n", 128): "",
		strings.Repeat("n", 129): "Name has 129 bytes; at most 128 are allowed",
		"a#b":                    `Name "a#b": '#', spaces and control characters are not allowed`,
		"a b":                    `Name "a b": '#', spaces and control characters are not allowed`,
		"a\x00":                  `Name "a\x00": '#', spaces and control characters are not allowed`,
		"a\xff":                  `Name "a\xff" is not UTF-8`,
	} {
		got := ""
		if err := nodename.Check("Name", name); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: error is %q, want %q", name, got, want)
		}
	}
}

func TestNameIsThatOfTheHostByDefault(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Skip(err)
	}
	if got, err := nodename.OrHost("Name", ""); err != nil || got != host {
		t.Errorf("OrHost: %q, %v, want %q", got, err, host)
	}
	if got, err := nodename.OrHost("Name", "given"); err != nil || got != "given" {
		t.Errorf("OrHost: %q, %v, want given", got, err)
	}
	if _, err := nodename.OrHost("Name", "a#b"); err == nil {
		t.Error("OrHost takes a name that is not allowed")
	}
}

func TestNamesOfOtherNodesAreChecked(t *testing.T) {
	if err := nodename.CheckFull(nodename.New("n")); err != nil {
		t.Error(err)
	}
	for _, full := range []string{"", "n", "n#", "n#1", "n#000000000000000G", "n#0000000000000001#", "a b#0000000000000001"} {
		if nodename.CheckFull(full) == nil {
			t.Errorf("%q is a name", full)
		}
	}
}

func TestStartsDiffer(t *testing.T) {
	if first, second := nodename.New("n"), nodename.New("n"); first == second {
		t.Error("two starts have one name")
	}
}
