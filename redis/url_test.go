package redis

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for url, want := range map[string]string{
		"redis://":                                        "tcp [localhost:6379] db=0",
		"REDIS://:7000":                                   "tcp [localhost:7000] db=0",
		"redis://u:p@a:1/2?name=n&ttl=3s":                 "tcp [a:1] db=2 hosts={u p} primary={u p}",
		"valkey://:p%2C@[::1]":                            "tcp [[::1]:6379] db=0 hosts={ p,} primary={ p,}",
		"valkeys://a?read_timeout=1s":                     "tcp [a:6379] db=0 tls",
		"redis://a:1,redis://b:2":                         "tcp [a:1 b:2] db=0",
		"rediss+cluster://a,b:1":                          "tcp [a:6379 b:1] db=0 cluster tls",
		"redis+sentinel://a,b":                            "tcp [a:26379 b:26379] db=0 sentinel",
		"redis+sentinel://a/3":                            "tcp [a:26379] db=3 sentinel",
		"valkey+sentinel://:p@a/main/3":                   "tcp [a:26379] db=3 sentinel main hosts={ p} primary={ p}",
		"redis://a/1?master_name=main&addr=b:1":           "tcp [a:26379 b:1] db=1 sentinel main",
		"redis://:s@a:1?username=u&password=p":            "tcp [a:1] db=0 hosts={ s} primary={u p}",
		"redis://u@a?password-file=f":                     "tcp [a:6379] db=0 hosts={u f} primary={u f}",
		"redis://a,b?username=u&password-file=f":          "tcp [a:6379 b:6379] db=0 hosts={u f} primary={u f}",
		"redis+sentinel://s@a?username=u&password-file=f": "tcp [a:26379] db=0 sentinel hosts={s f} primary={u f}",
		"redis+sentinel://:s@a?password-file=f":           "tcp [a:26379] db=0 sentinel hosts={ s} primary={ f}",
		"unix:///run/redis.sock":                          "unix [/run/redis.sock] db=0",
		"redis+unix://u:p@/run/redis.sock?db=2":           "unix [/run/redis.sock] db=2 hosts={u p} primary={u p}",
		"valkey+unix:///run/valkey.sock?prefix=x":         "unix [/run/valkey.sock] db=0",
	} {
		c, err := parseURL(url)
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		got := fmt.Sprintf("%s %v db=%d %s %s", c.client.Network, c.hosts, c.client.DB, c.mode, c.masterName)
		if c.client.TLSConfig != nil {
			got += " tls"
		}
		if c.hostLogin != (credentials{}) {
			show := func(c credentials) string { return "{" + c.user + " " + c.password + c.passwordFile + "}" }
			got += " hosts=" + show(c.hostLogin) + " primary=" + show(c.primaryLogin)
		}
		if got = strings.Join(strings.Fields(got), " "); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestBadURL(t *testing.T) {
	const unescaped = "'@' is not allowed after the host; in a user or a password '/', '?', '#' and '@' are written %2F, %3F, %23 and %40"
	_, missing := os.Open("/no/file") // the text depends on the system
	for url, want := range map[string]string{
		"http://a":                             "the scheme must be redis, rediss, valkey or valkeys, with or without +sentinel or +cluster, or redis+unix",
		"redis://a/x":                          `redis: invalid database number: "x"`,
		"redis://a,,b":                         `host "": HOST or HOST:PORT is allowed, with an IPv6 address in brackets`,
		"redis://a?prefix=a%20b":               `prefix "a b": 1 to 100 ASCII characters without spaces are allowed`,
		"redis://a?ttl=x":                      "ttl=x: 1s to 10m are allowed, such as 12s",
		"redis://a?bucket=x":                   "redis: unexpected option: bucket",
		"redis://u:secret/1@a":                 unescaped,
		"redis://u:secret?a=b@a":               unescaped,
		"redis://u:se,cret#@a":                 unescaped,
		"redis+cluster://a?master_name=x":      "master_name is for Sentinel, and not allowed with +cluster",
		"redis+unix://run/redis.sock":          "a socket is named by its absolute path, as in redis+unix:///run/redis/redis.sock?db=0",
		"redis:///run/redis.sock":              "a socket is named by its absolute path, as in redis+unix:///run/redis/redis.sock?db=0",
		"redis://a?ca-file=x":                  "ca-file, cert-file and key-file need TLS: use rediss:// or valkeys://",
		"redis://u:p@a?password-file=x":        "both a password and password-file are given; one is allowed",
		"redis://a?password=p&password-file=x": "both a password and password-file are given; one is allowed",
		"redis://a?password-file=/no/file":     "password-file: " + missing.Error(),
		"rediss://a?cert-file=x":               "cert-file and key-file are needed together",
		"rediss://a?ca-file=go.mod":            "ca-file: go.mod has no certificate in PEM format",
	} {
		if _, err := Open(url); err == nil || err.Error() != want {
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}
