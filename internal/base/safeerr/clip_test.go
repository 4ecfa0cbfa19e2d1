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
		"1\n2\n3\n4\n":                  "[…]\n2\n3\n4",
		"1\n[…]\n2\n3\n":                "1\n[…]\n2\n3",
		"1\n[…]\n2\n3\n4\n":             "[…]\n2\n3\n4",
		"dos\r\n\r\n10%\r99%\r":         "dos\n10%\n99%",
		"\x1b[1;31mred\x1b[0m\a\x1b]0;": "red  ]0;",
		"\tat\x00\xff":                  " at \ufffd",
		strings.Repeat("ä", 20):         "[…]\n…ääää",
		"some words\n[…]\nend":          "[…]\n…end",
	} {
		if got := Tail(output, 3, 18); got != want {
			t.Errorf("Tail(%q) = %q, want %q", output, got, want)
		}
	}
}

func TestOnlyTheFirstCutNamesTheLog(t *testing.T) {
	const tail = "a […]\n[…]\nb\n[…]\nc"
	named := NameLog(tail, "web1#7")
	if want := "a […]\n[… the rest is in the log on web1]\nb\n[…]\nc"; named != want {
		t.Errorf("got %q, want %q", named, want)
	}
	if again := Tail(named, 3, 100); again != tail {
		t.Errorf("stored again, it is %q", again)
	}
	if got := NameLog(Cut, strings.Repeat("h", 255)); len(got) > len(Cut)+MaxLogNoteLen {
		t.Errorf("the note is too long: %q", got)
	}
}

func TestLastLine(t *testing.T) {
	for output, want := range map[string]string{"": "", "1\n2\n\n": "2", "1\n" + strings.Repeat("ä", 20): "…ääää"} {
		if got := LastLine(output, 12); got != want {
			t.Errorf("LastLine(%q) = %q, want %q", output, got, want)
		}
	}
}
