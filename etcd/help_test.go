package etcd_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	os.Exit(m.Run())
}

// patience is how long a step may take. It is a safety net.
const patience = 60 * time.Second

var must = suite.Must

func startServer(t testing.TB, members int, args ...string) *servers.Etcd {
	t.Helper()
	suite.NeedCI(t)
	s, err := servers.StartEtcd(members, args...)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// awaitKey waits until a record is reported. On a busy machine a Watch may leave a slow connection
// at any time, and the next one reports all records.
func awaitKey(w *storetest.Watching, key string) {
	for !slices.ContainsFunc(w.Next().Records, func(r store.Record) bool { return r.Key == key }) {
	}
}

// admin returns a client with all rights.
func admin(t testing.TB, s *servers.Etcd) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: s.Endpoints(), Username: "root", Password: "root", DialTimeout: patience, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// addUser turns authentication on, with one user who may read and write below a
// prefix. It returns the parameters of the URL for that.
func addUser(t *testing.T, s *servers.Etcd, prefix string) (params string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(file, []byte("secret\n"), 0o600))
	client, ctx := admin(t, s), t.Context()
	// An open client would connect again whenever the server restarts.
	defer client.Close()
	for name, password := range map[string]string{"root": "root", "user": "secret"} { // each has a role of its name
		_, userErr := client.UserAdd(ctx, name, password)
		_, roleErr := client.RoleAdd(ctx, name)
		_, grantErr := client.UserGrantRole(ctx, name, name)
		must(t, errors.Join(userErr, roleErr, grantErr))
	}
	_, err := client.RoleGrantPermission(ctx, "user", prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	_, err = client.AuthEnable(ctx)
	must(t, err)
	return "user=user&password-file=" + file
}
