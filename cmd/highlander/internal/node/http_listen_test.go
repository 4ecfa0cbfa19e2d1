package node

import "testing"

func TestOrdinaryFormsOfAnHTTPAddress(t *testing.T) {
	for want, forms := range map[string][]string{
		"127.0.0.1:7980": {"7980", " 7980\n", `"7980"`, "127.0.0.1", "'127.0.0.1:7980'", "http://127.0.0.1:7980/", "HTTP://127.0.0.1:7980", "127.0.0.1:7980/"},
		"127.0.0.1:0":    {"0"},
		":8080":          {":8080", "*:8080", "http://:8080"},
		"localhost:7980": {"localhost", "localhost:7980"},
		"[::1]:7980":     {"[::1]", "[::1]:7980", "http://[::1]:7980"},
	} {
		for _, form := range forms {
			if got, err := parseHTTPAddress(form); got != want || err != nil {
				t.Errorf("%q gives %q, %v; want %q", form, got, err, want)
			}
		}
	}
}
