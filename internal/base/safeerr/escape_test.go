package safeerr

import "testing"

func TestEscapeSpellsOutControls(t *testing.T) {
	const (
		text = "\x00\t\r\x1b\u009b \u061c\u200e\u200f \u202a\u202b\u202c\u202d\u202e \u2066\u2067\u2068\u2069"
		want = `\x00\t\r\x1b\u009b \u061c\u200e\u200f \u202a\u202b\u202c\u202d\u202e \u2066\u2067\u2068\u2069`
	)
	if got := Escape(text); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEscapeKeepsReadableTextBesideAControl(t *testing.T) {
	for _, text := range []string{"שלום", "می\u200cشود", "👩\u200d💻", "10\u00a0kB", `'C:\tmp' "a"`, "two\nlines"} {
		if got, want := Escape(text+"\u202e"), text+`\u202e`; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
