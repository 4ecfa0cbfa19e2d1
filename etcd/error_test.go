package etcd_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/servers"
	"highlander/store"
)

func TestErrorsSayWhatToChange(t *testing.T) {
	t.Parallel()
	web := httptest.NewUnstartedServer(nil)
	web.EnableHTTP2, web.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	web.StartTLS()
	defer web.Close()
	secured := web.Listener.Addr().String()
	strict := httptest.NewUnstartedServer(nil)
	strict.EnableHTTP2, strict.Config.ErrorLog, strict.TLS = true, web.Config.ErrorLog, &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	strict.StartTLS()
	defer strict.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: strict.Certificate().Raw}), 0o600))
	server := startServer(t, 1)
	user := addUser(t, server, "/test/")
	wrong := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(wrong, []byte("wrong"), 0o600))
	for url, want := range map[string]string{
		"etcd://" + servers.FreeAddr():                     "connect: connection refused",
		"etcd://" + secured:                                "write etcds://",
		"etcds://" + secured:                               "set ca-file to the certificate of its CA",
		"etcd://https://" + secured:                        "certificate signed by unknown authority",
		"etcd://" + strict.URL + "?ca-file=" + ca:          "set cert-file and key-file",
		"etcds://" + server.Endpoints()[0]:                 "if it does not use TLS, write etcd://",
		server.URL():                                       "etcd requires a login; add user=USER&password-file=FILE",
		server.URL() + "?" + user:                          "permission denied: the user needs the permission readwrite for the prefix /highlander/",
		server.URL() + "?user=user&password-file=" + wrong: "authentication failed, invalid user ID or password: check the user and the password",
	} {
		s := openStore(t, url)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		var err error
		for err == nil { // a Watch returns nil when it leaves a member that is slow
			err = s.Watch(ctx, func(store.Changes) {})
		}
		cancel()
		if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v\nwant %s", url, err, want)
		}
		must(t, s.Close())
	}
}
