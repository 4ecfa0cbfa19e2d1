package mysql_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/mysql"
	"highlander/store"
	"highlander/store/storetest"
)

// Open sends nothing, so these hosts are never contacted.
func TestBadSettingsAreRefusedInOneLine(t *testing.T) {
	t.Parallel()
	const url, form = "mysql://app:secret@db.invalid/app", "mysql://USER:PASSWORD@HOST:PORT/DATABASE"
	for _, test := range []struct{ url, want string }{
		{"", form},
		{"postgres://app:secret@db.invalid/app", form},
		{"app:secret@db.invalid:3306/app", form},
		{"app:secret@tcp(db.invalid:3306)", form},
		{"app:secret/secret@tcp(db.invalid:3306)", form},
		{"app:secret@tcp(db.invalid/app", form},
		{"mysql://app:secret/app", form},
		{url + "/more", form},
		{"mysql://app:secret/secret@db.invalid/app", "%2F"},
		{"mysql://app:secret#secret@db.invalid/app", "%23"},
		{"mysql://app:secret@db.invalid", "no database"},
		{"app:secret@tcp(db.invalid)/", "no database"},
		{"mysql://app:secret@db.invalid:99999/app", `port "99999": 1 to 65535`},
		{"app:secret@tcp(db.invalid:x)/app", `port "x": 1 to 65535`},
		{"mysql://app:secret@a.invalid,b.invalid/app", "several hosts"},
		{url + "?ttl=soon", "ttl=soon: 1s to 10m"},
		{url + "?ttl=-1s", "1s to 10m"},
		{url + "?ttl=1h", "1h0m0s"},
		{url + "?poll=1ms", "poll=1ms: 10ms to 1m"},
		{url + "?poll=5s", "at most 3s"},
		{url + "?table=a.b", `table "a.b": 1 to 64`},
		{url + "?table=a%60b", "1 to 64"},
		{url + "?table=" + strings.Repeat("x", 65), "1 to 64"},
		{url + "?table=a&table=b", "2 times"},
		{url + "?create=never", "create=never: true and false"},
		{url + "?tabel=x", `unknown parameter "tabel"`},
		{url + "?password=secret", `unknown parameter "password"`},
		{url + "?strict=true", `unknown parameter "strict"`},
		{url + "?sslmode=require", `unknown parameter "sslmode"; allowed are name, ttl, ride-out, poll, table, create, tls, ssl-mode`},
		{url + "?ssl_mode=REQUIRED", `unknown parameter "ssl_mode"`},
		{url + "?useSSL=true", `unknown parameter "useSSL"`},
		{url + "?parseTime", `"parseTime" has no value`},
		{url + "?parseTime=maybe", `parameter "parseTime"`},
		{url + "?timeout=5", `parameter "timeout"`},
		{url + "?tls=yes", "tls=yes: true, false, skip-verify and preferred"},
		{url + "?tls=true%26strict=true", "true, false, skip-verify and preferred"},
		{url + "?ssl-mode=VERIFY", "VERIFY_CA and VERIFY_IDENTITY"},
		{url + "?ssl-mode=VERIFY_CA", "needs ca-file"},
		{url + "?tls=true&ssl-mode=REQUIRED", "both tls and ssl-mode"},
		{url + "?ca-file=missing.pem", "ca-file: open missing.pem"},
		{url + "?ca-file=go.mod", "no certificate"},
		{url + "?ca-file=go.mod&tls=skip-verify", "turns verification off"},
		{url + "?cert-file=go.mod", "needed together"},
		{url + "?cert-file=go.mod&key-file=go.mod", "cert-file go.mod and key-file go.mod"},
		{url + "?cert-file=go.mod&key-file=go.mod&tls=false", "turns TLS off"},
		{url + "?password-file=go.mod", "both a password and password-file"},
		{"mysql://app@db.invalid/app?password-file=missing", "password-file: open missing"},
	} {
		t.Run(test.url, func(t *testing.T) {
			_, err := mysql.Open(test.url)
			wantError(t, err, test.want)
		})
	}

	_, err := mysql.New(nil, "")
	wantError(t, err, "nil")
	db := openDB(t, "app@tcp(db.invalid)/app")
	_, err = mysql.New(db, "a b")
	wantError(t, err, `table "a b"`)
	_, err = mysql.New(db, "", store.WithPollInterval(time.Minute))
	wantError(t, err, "at most 3s")
}

func TestWhatTheCommandAsksOfAnAddress(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		address, redacted, table string
		isDSN                    bool
	}{
		{"mysql://app:secret@db/jobs?table=t&tls=true", "mysql://app@db:3306/jobs", "t", false},
		{"mariadb://app:secret@[::1]/jobs", "mysql://app@[::1]:3306/jobs", mysql.DefaultTable, false},
		{"mysql://app:secret@tcp(db:3307)/jobs", "mysql://app@db:3307/jobs", mysql.DefaultTable, false},
		{"app:s@e/c?r://et@tcp(db:3307)/jobs?ca-file=/etc/ca.pem&table=t", "mysql://app@db:3307/jobs", "t", true},
		{"app://secret@tcp(db:3307)/jobs", "mysql://", "", false},
		{"app:secret@unix(/run/mysqld/mysqld.sock)/jobs", "mysql://app@/jobs", mysql.DefaultTable, true},
		{"app:secret@/jobs", "mysql://app@/jobs", mysql.DefaultTable, true},
		{"tcp(db)/jobs", "mysql://db/jobs", mysql.DefaultTable, true},
		{"postgres://app:secret@/jobs", "mysql://", "", false},
		{"host=db user=app password=secret", "mysql://", "", false},
		{"host=/run/postgresql user=app", "mysql://", "", false},
		{"host=db password=secret@/x", "mysql://", "", false},
		{"db:3306", "mysql://", "", false},
	} {
		table, _ := mysql.Table(test.address)
		if redacted, isDSN := mysql.Redacted(test.address), mysql.IsDSN(test.address); redacted != test.redacted || table != test.table || isDSN != test.isDSN {
			t.Errorf("%s: Redacted is %q, Table %q and IsDSN %v", test.address, redacted, table, isDSN)
		}
	}
}

func TestEveryFormOfAddressReachesTheSameCluster(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	watch(t, openStore(t, server.URL()+"?table="+table)).put("id/a", "x")

	const password, escaped = "p@ss/w?rd:#(x)", "p%40ss%2Fw%3Frd%3A%23(x)"
	user, file := "odd_"+table, filepath.Join(t.TempDir(), "password")
	admin(t, server, "create user "+user+" identified by '"+password+"'", "grant select on app.* to "+user)
	must(t, os.WriteFile(file, []byte(password+"\n"), 0o600))

	for _, address := range []string{
		"mariadb://app:secret@$addr/app?",
		"mysql://app:secret@tcp($addr)/app?",
		"mysql://app:secret@/app?socket=$socket&",
		"mysql://app:secret@$addr/app?connection_limit=1&serverTimezone=UTC&ssl-mode=PREFERRED&",
		"mysql://$user:" + escaped + "@$addr/app?",
		"mysql://$user@$addr/app?password-file=$file&",
		"$user:" + password + "@tcp($addr)/app?",
		"$user@tcp($addr)/app?password-file=$file&",
		"app:secret@unix($socket)/app?",
		"app:secret@tcp($addr)/app?charset=utf8mb4,utf8&parseTime=True&loc=Local&timeout=1m&autocommit=0&sql_mode=%27ANSI%27&",
	} {
		t.Run(address, func(t *testing.T) {
			address := strings.NewReplacer("$addr", server.Addr, "$socket", server.Socket(), "$user", user, "$file", file).Replace(address)
			if all := storetest.First(t, openStore(t, address+"table="+table)).Records; len(all) != 1 {
				t.Errorf("the records are %+v", all)
			}
		})
	}
}

func TestParametersReachTheCluster(t *testing.T) {
	t.Parallel()
	cluster, err := mysql.Open(sharedServer(t).DSN() + "?name=web&ttl=20s&poll=2s&table=" + newTable())
	must(t, err)
	defer func() { must(t, cluster.Close()) }()

	if !strings.HasPrefix(cluster.Node(), "web#") {
		t.Errorf("the node is %q", cluster.Node())
	}
	wantError(t, cluster.CheckStopWithin(time.Minute), "TTL of 20s")
	if delay := storetest.First(t, cluster.Store()).Delay; delay != 2*time.Second {
		t.Errorf("the poll interval is %v", delay)
	}
}

func TestWhatTheServerRefusesComesWithARemedy(t *testing.T) {
	t.Parallel()
	server := sharedServer(t)
	for _, test := range []struct{ address, want string }{
		{strings.Replace(server.URL(), "secret", "secret2", 1), "check the user, the password"},
		{server.URL() + "2", "check the name of the database"},
		{server.AdminDSN() + "2", "create the database"},
		{server.URL() + "?no_such_variable=1", "remove this one from the URL"},
	} {
		wantError(t, watchError(t, openStore(t, test.address)), test.want)
	}
	wantError(t, watchError(t, poolStore(t, openDB(t, strings.TrimSuffix(server.DSN(), "app")), "")), "name a database")

	readOnly := strings.Replace(isolationVariable(), "isolation", "read_only", 1)
	v := watch(t, poolStore(t, openDB(t, server.DSN()+"?"+readOnly+"=1"), newTable()))
	wantError(t, v.Swap(t.Context(), store.Record{Key: "id/a", Value: "x"}), "sessions of this pool are read-only")
}

func TestTheDriverLogsToTheClustersLogger(t *testing.T) {
	t.Parallel()
	server, table := sharedServer(t), newTable()
	user := "killed_" + table
	admin(t, server, "create user "+user, "grant select on app.* to "+user)
	var log logBuffer
	s := openStore(t, "mysql://"+user+"@"+server.Addr+"/app?table="+table, log.option())

	eventually(t, "the driver complains of a broken connection", func() bool {
		w := storetest.Watch(t, s)
		killConnections(t, server, user)
		w.Stop()
		return strings.Contains(log.String(), `level=DEBUG msg="MySQL driver message"`)
	})
}
