package shellword

import "testing"

func TestOperandIsOneWordAndNoFlag(t *testing.T) {
	for text, want := range map[string]string{
		"/srv/shop-2/a.cron": "/srv/shop-2/a.cron",
		"":                   "''",
		"/srv/my shop":       "'/srv/my shop'",
		"it's $HOME; ~":      `'it'\''s $HOME; ~'`,
		"-rf":                "-- -rf",
	} {
		if got := Operand(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
