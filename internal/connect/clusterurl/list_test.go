package clusterurl_test

import (
	"testing"

	"highlander/internal/connect/clusterurl"
)

func TestJoinList(t *testing.T) {
	for raw, want := range map[string]string{
		"nats://a,b/x?n=1,2":                "nats://a,b/x?n=1,2",
		"no URL":                            "no URL",
		"nats://a:1,nats://b:2":             "nats://a:1,b:2",
		"tls://a/, tls://b,c/x?n=1":         "tls://a,b,c/x?n=1",
		"nats://u:p,q@a,nats://u:p,q@[::1]": "nats://u:p,q@a,[::1]",
		"nats://u:p@a,nats://b":             "nats://u:p@a,b",
		"nats://u:p@a,nats://u:q@b":         "the URLs of a list must have the same scheme, user and password",
		"nats://a,tls://b":                  "the URLs of a list must have the same scheme, user and password",
		"nats://a/x,nats://b/x":             "only the last URL of a list may have a path",
		"nats://a?n=1,nats://u:p@b":         "only the last URL of a list may have parameters",
	} {
		got, err := clusterurl.JoinList(raw)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("JoinList(%q) = %q, want %q", raw, got, want)
		}
	}
}
