package etcd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/etcd"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestGoodURLs(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte("secret\n"), 0o600))
	for _, url := range []string{
		"etcd://127.0.0.1",
		"etcd://a:2379,b:2379,[::1]:2379,[::1]/some/prefix",
		"etcds://a?ttl=3s&name=n",
		"etcd://a?prefix=/p&user=u&password-file=" + password,
	} {
		c, err := etcd.Open(url)
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		must(t, c.Close())
	}
}

// Each URL names the same member and the same prefix.
func TestHostsMayBeWrittenAsForEtcdctl(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	writer := openStore(t, server.URL()+"/p")
	defer func() { _ = writer.Close() }()
	must(t, writer.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
	for _, form := range []string{
		"etcd://http://HOST/p",
		"etcd://http://HOST,http://HOST/p",
		"etcd://http://HOST/,http://HOST/?prefix=/p",
		"etcd://HOST,etcd://HOST/p",
		"'ETCD://HTTP://HOST, http://HOST, HOST/p'\n",
	} {
		s := openStore(t, strings.ReplaceAll(form, "HOST", server.Endpoints()[0]))
		if all := storetest.First(t, s); len(all.Records) != 1 {
			t.Errorf("%s: the records are %+v, want one", form, all.Records)
		}
		must(t, s.Close())
	}
}

func TestBadURLsAreRefusedInOneLine(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	must(t, os.WriteFile(empty, nil, 0o600))
	for url, want := range map[string]string{
		"http://a":                               "etcd://HOST:PORT,HOST:PORT/PREFIX?user=USER&password-file=FILE is allowed",
		"etcd://":                                "etcd://HOST:PORT,HOST:PORT/PREFIX?user=USER&password-file=FILE is allowed",
		"etcd://a,,b":                            `host "": HOST or HOST:PORT is allowed`,
		"etcd://a,nats://b":                      `host "nats:": HOST or HOST:PORT is allowed`,
		"etcd://http://a,https://b":              "all hosts must use TLS, or none",
		"etcds://http://a":                       "all hosts must use TLS, or none",
		"etcd://http://a?ca-file=ca":             "a host begins with http://: write https://",
		"etcd://https://u:secret@a":              "user=USER&password-file=FILE is allowed",
		"etcd://a/p,etcd://b/p":                  "a path is allowed only after the last host",
		"etcd://a?password=secret":               `unknown parameter "password"; allowed are`,
		"etcd://::1":                             `host "::1": HOST or HOST:PORT is allowed, with an IPv6 address in brackets`,
		"etcd://a:client":                        `host "a:client": HOST or HOST:PORT is allowed`,
		"etcd://a b":                             `host "a b": HOST or HOST:PORT is allowed`,
		"etcd://u:secret@a":                      "etcd://HOST:PORT,HOST:PORT/PREFIX?user=USER&password-file=FILE is allowed",
		"etcd://u:secret/1@a/p":                  "'@' is not allowed after the host",
		"etcd://a#b":                             "'#' is not allowed",
		"etcd://a?tls=1":                         `unknown parameter "tls"; allowed are name, ttl, ride-out, prefix, ca-file, cert-file, key-file, user, password-file`,
		"etcd://a?ttl=soon":                      "ttl=soon: 1s to 10m are allowed, such as 12s",
		"etcd://a?ttl=1h":                        "TTL is 1h0m0s; 1s to 10m0s are allowed",
		"etcd://a?user=u":                        "user and password-file go together",
		"etcd://a?cert-file=c":                   "cert-file and key-file are needed together",
		"etcd://a?ca-file=/no/ca":                "ca-file: open /no/ca: ",
		"etcd://a?user=u&password-file=" + empty: "password-file: " + empty + " is empty",
		"etcd://a?user=u&password-file=/no/pw":   "password-file: open /no/pw",
	} {
		_, err := etcd.Open(url)
		if err == nil {
			t.Errorf("%s was taken", url)
		} else if got := err.Error(); !strings.Contains(got, want) || strings.Contains(got, "\n") || strings.Contains(got, "secret") {
			t.Errorf("%s:\n got  %v\n want %s", url, got, want)
		}
	}
}

func TestAClientOfTheProgramStaysOpen(t *testing.T) {
	t.Parallel()
	s := startServer(t, 1)
	client := admin(t, s)
	c, err := etcd.New(client, "/app", store.WithLogger(suite.Logger()))
	must(t, err)
	acquire(t, c, "id")
	must(t, c.Close())
	stored, err := client.Get(t.Context(), "/app/id/id")
	must(t, err)
	if stored.Count != 1 {
		t.Error("the record of the id is not at PREFIX/id/ID")
	}
}

func TestANewPasswordNeedsNoRestart(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	user := addUser(t, server, "/highlander/")
	_, file, _ := strings.Cut(user, "password-file=")
	s := openStore(t, server.URL()+"?"+user)
	defer s.Close()
	must(t, os.WriteFile(file, []byte("not yet"), 0o600))
	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); err == nil {
		t.Fatal("a wrong password was taken")
	}
	must(t, os.WriteFile(file, []byte("secret"), 0o600))
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}))
}
