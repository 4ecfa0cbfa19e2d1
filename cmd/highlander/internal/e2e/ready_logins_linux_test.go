package e2e

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// limitedLogin is a login to a real server that cannot write until grant is called.
type limitedLogin struct {
	url     string
	secret  string // its password or token
	refusal string // a part of the server's error for a write
	listing string // a part of what status shows with this login
	grant   func()
}

const (
	loginPassword = "s3cret"

	// earlierID is the id that runEarlier leaves in a cluster.
	earlierID = "earlier"
)

// runEarlier runs a command with a login that has all rights, which creates the table or the bucket.
func runEarlier(t *testing.T, url string) {
	t.Helper()
	start(t, "run", "--id", earlierID, "--cluster", url, "--", "true").exits(0)
}

// administer runs the client program of a server.
func administer(t *testing.T, client string, args ...string) {
	t.Helper()
	servers.Need(t, client)
	if out, err := exec.CommandContext(t.Context(), client, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", client, args, err, out)
	}
}

func uniqueName() string { return "test_" + strings.ToLower(rand.Text()) }

// postgresRole creates a role without rights. Its URL names a schema with the name of the role. In a
// statement for sql, NAME stands for that name.
func postgresRole(t *testing.T) (url, ownerURL string, sql func(statement string)) {
	t.Helper()
	s := sharedServer(t, "postgres", startPostgres).serverProcess.(*servers.Postgres)
	name := uniqueName()
	sql = func(statement string) {
		administer(t, "psql", "--no-psqlrc", "--command", strings.ReplaceAll(statement, "NAME", name), s.AdminURL())
	}
	sql("create role NAME login password '" + loginPassword + "'")

	ownerURL = s.URL() + "&schema=" + name
	return strings.Replace(ownerURL, servers.PostgresUser+":"+servers.PostgresPassword, name+":"+loginPassword, 1), ownerURL, sql
}

func postgresReader(t *testing.T) limitedLogin {
	url, ownerURL, sql := postgresRole(t)
	runEarlier(t, ownerURL)
	sql("grant usage on schema NAME to NAME; grant select on NAME.records to NAME")
	return limitedLogin{
		url: url, secret: loginPassword, refusal: "permission denied for table records", listing: earlierID,
		grant: func() { sql("grant insert, update, delete on NAME.records to NAME") },
	}
}

func postgresRoleWithoutSchema(t *testing.T) limitedLogin {
	url, _, sql := postgresRole(t)
	sql("grant create on schema public to NAME")
	return limitedLogin{
		url: url, secret: loginPassword, refusal: "permission denied for database app", listing: "ID (0)",
		grant: func() { sql("grant create on database app to NAME") },
	}
}

func mysqlReader(t *testing.T) limitedLogin {
	s := sharedServer(t, "mysql", startMySQL).serverProcess.(*servers.MySQL)
	name := uniqueName() // of the user and of the table
	sql := func(statement string) {
		administer(t, "mariadb", "--no-defaults", "--user=root", "--socket="+s.Socket(), "--execute="+strings.ReplaceAll(statement, "NAME", name), servers.MySQLDatabase)
	}
	runEarlier(t, s.URL()+"?table="+name)
	sql("create user NAME identified by '" + loginPassword + "'; grant select on NAME to NAME")
	return limitedLogin{
		url:    fmt.Sprintf("mysql://%s:%s@%s/%s?table=%[1]s", name, loginPassword, s.Addr, servers.MySQLDatabase),
		secret: loginPassword, refusal: "command denied to user", listing: earlierID,
		grant: func() { sql("grant insert, update, delete on NAME to NAME") },
	}
}

func redisReader(t *testing.T) limitedLogin {
	servers.Need(t, "redis-server")
	s, err := servers.StartRedis()
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	allow := func(rules string) {
		administer(t, "redis-cli", append([]string{"-e", "-s", s.Socket(), "acl", "setuser", "reader"}, strings.Fields(rules)...)...)
	}
	runEarlier(t, s.URL())
	allow("on >" + loginPassword + " allkeys allchannels +@all -@write")
	return limitedLogin{
		url: "redis://reader:" + loginPassword + "@" + s.Addr, secret: loginPassword, refusal: "@user_script", listing: earlierID,
		grant: func() { allow("+@write") },
	}
}

// etcdReader has a server of its own, because authentication is enabled for a whole server.
func etcdReader(t *testing.T) limitedLogin {
	suite.NeedCI(t)
	s, err := servers.StartEtcd(1)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	runEarlier(t, s.URL()+"/jobs")

	// call uses the server's HTTP gateway, and returns the token of the answer if there is one.
	call := func(token, method, body string) string {
		const format = "POST /v3/auth/%s HTTP/1.0\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s"
		status, text := exchange(t, s.Endpoints()[0], fmt.Sprintf(format, method, token, len(body), body))
		var answer struct{ Token string }
		if err := json.Unmarshal([]byte(text), &answer); err != nil || status != http.StatusOK {
			t.Fatalf("etcd answers %s with %d: %s", method, status, text)
		}
		return answer.Token
	}
	allow := func(token, permission string) {
		key := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
		call(token, "role/grant", fmt.Sprintf(`{"name": "reader", "perm": {"permType": %q, "key": %q, "range_end": %q}}`, permission, key("/jobs/"), key("/jobs0")))
	}
	credentials := func(name string) string { return fmt.Sprintf(`{"name": %q, "password": %q}`, name, loginPassword) }

	for _, name := range []string{"root", "reader"} {
		call("", "user/add", credentials(name))
		call("", "role/add", fmt.Sprintf(`{"name": %q}`, name))
		call("", "user/grant", fmt.Sprintf(`{"user": %q, "role": %[1]q}`, name))
	}
	allow("", "READ")
	call("", "enable", "{}")
	return limitedLogin{
		url:    s.URL() + "/jobs?user=reader&password-file=" + writeFile(t, "password", loginPassword, 0o600),
		secret: loginPassword, refusal: "permission denied", listing: earlierID,
		grant: func() { allow(call("", "authenticate", credentials("root")), "READWRITE") },
	}
}

func natsReader(t *testing.T) limitedLogin {
	suite.NeedCI(t)
	config := func(permissions string) string {
		return fmt.Sprintf("authorization { users: [{user: owner, password: %q}, {user: reader, password: %[1]q, permissions: {%s}}] }", loginPassword, permissions)
	}
	file := writeFile(t, "nats.conf", config(`publish: {deny: "$KV.>"}`), 0o600)
	s, err := servers.StartNATS(t, "--config", file)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	runEarlier(t, "nats://owner:"+loginPassword+"@"+s.Addr)
	return limitedLogin{
		url: "nats://reader:" + loginPassword + "@" + s.Addr, secret: loginPassword, refusal: "Permissions Violation for Publish", listing: earlierID,
		grant: func() {
			must(t, os.WriteFile(file, []byte(config(`publish: ">"`)), 0o600))
			must(t, syscall.Kill(s.PIDs()[0], syscall.SIGHUP)) // as nats-server --signal reload does
		},
	}
}

func kubernetesReader(t *testing.T) limitedLogin { return kubernetesLogin(t, "get, list, watch") }

// kubernetesCreator has the rights that a Role with resourceNames leaves.
func kubernetesCreator(t *testing.T) limitedLogin {
	return kubernetesLogin(t, "get, list, watch, create")
}

func kubernetesLogin(t *testing.T, verbs string) limitedLogin {
	s := sharedServer(t, "kubernetes", startKubernetes).serverProcess.(*servers.Kubernetes)
	namespace, err := s.NewNamespace(t.Context())
	must(t, err)
	create := func(api, resource, body string) []byte {
		answer, err := s.Request(t.Context(), http.MethodPost, api+"/v1/namespaces/"+namespace+"/"+resource, body)
		must(t, err)
		return answer
	}
	allow := func(role, verbs string) {
		const rbac = "/apis/rbac.authorization.k8s.io"
		create(rbac, "roles", fmt.Sprintf("{metadata: {name: %s}, rules: [{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [%s]}]}", role, verbs))
		create(rbac, "rolebindings", fmt.Sprintf("{metadata: {name: %s}, roleRef: {kind: Role, name: %[1]s}, subjects: [{kind: ServiceAccount, name: reader}]}", role))
	}
	runEarlier(t, servers.KubernetesURL(namespace, s.Kubeconfig()))

	create("/api", "serviceaccounts", "metadata: {name: reader}")
	allow("read", verbs)
	var request struct{ Status struct{ Token string } }
	must(t, json.Unmarshal(create("/api", "serviceaccounts/reader/token", "spec: {}"), &request))
	kubeconfig := writeFile(t, "kubeconfig", "", 0o600)
	must(t, servers.WriteKubeconfig(kubeconfig, s.Addr, request.Status.Token, namespace))
	return limitedLogin{
		url: servers.KubernetesURL(namespace, kubeconfig), secret: request.Status.Token, refusal: "is forbidden", listing: earlierID,
		grant: func() { allow("write", "create, update, delete") },
	}
}
