package safeerr

import (
	"strings"
	"testing"
)

func TestLine(t *testing.T) {
	for text, want := range map[string]string{
		"short":                      "short",
		"two\nlines\xff":             "two lines\ufffd",
		"dial db.internal: refused":  "dia… refused",
		strings.Repeat("ä", 20) + "": "ä…ääää",
	} {
		if got := Line(text, 14); got != want {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestTail(t *testing.T) {
	for output, want := range map[string]string{
		"":                              "",
		"1\n2\n3\n4\n":                  "2\n3\n4",
		"dos\r\n\r\n10%\r99%\r":         "dos\n10%\n99%",
		"\x1b[1;31mred\x1b[0m\a\x1b]0;": "red  ]0;",
		"\tat\x00\xff":                  " at \ufffd",
		strings.Repeat("ä", 20):         "…ääää",
	} {
		if got := Tail(output, 3, 12); got != want {
			t.Errorf("Tail(%q) = %q, want %q", output, got, want)
		}
	}
}
