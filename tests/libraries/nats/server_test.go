//go:build unix

package nats_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	client "github.com/nats-io/nats.go"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// serveEnv makes this program a NATS server, with the directory that it names.
const serveEnv = "HIGHLANDER_TEST_NATS_SERVER"

func TestMain(m *testing.M) {
	if file := os.Getenv(configEnv); file != "" {
		fmt.Println(serveConfig(file))
		return
	}
	if dir := os.Getenv(serveEnv); dir != "" {
		if err := serve(dir, os.Args[1]); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	endpoint.UseResolver()
	suite.Parallel(4)
	os.Exit(m.Run())
}

// rights are those of docs/clusters/nats.md for the bucket leases.
func rights() *server.Permissions {
	return &server.Permissions{
		Publish: &server.SubjectPermission{Allow: []string{
			"$KV.leases.>", "$JS.API.INFO", "$JS.API.STREAM.INFO.KV_leases", "$JS.API.STREAM.CREATE.KV_leases",
			"$JS.API.CONSUMER.CREATE.KV_leases.>", "$JS.API.DIRECT.GET.KV_leases.>",
		}},
		Subscribe: &server.SubjectPermission{Allow: []string{"_INBOX.>", "$JS.EVENT.ADVISORY.STREAM.DELETED.KV_leases"}},
	}
}

// serve runs a NATS server until it is killed. Its user admin sets the password of the user
// app, by a request.
func serve(dir, addr string) error {
	host, port, _ := strings.Cut(addr, ":")
	o := &server.Options{Host: host, JetStream: true, StoreDir: dir, NoSigs: true, AuthTimeout: patience.Seconds()}
	o.Users = []*server.User{
		{Username: "app", Password: "secret"},
		{Username: "limited", Password: "secret", Permissions: rights()},
		{Username: "admin", Password: "secret"},
	}
	if _, err := fmt.Sscan(port, &o.Port); err != nil {
		return err
	}
	s, err := server.NewServer(o.Clone())
	if err != nil {
		return err
	}
	s.Start()
	admin, err := client.Connect("", client.InProcessServer(s), client.UserInfo("admin", "secret"), client.Timeout(patience))
	if err != nil {
		return err
	}
	_, err = admin.Subscribe("password", func(m *client.Msg) {
		o.Users[0].Password = string(m.Data)
		_ = m.Respond(fmt.Append(nil, s.ReloadOptions(o.Clone())))
	})
	if err == nil {
		s.WaitForShutdown()
	}
	return err
}

const patience = 60 * time.Second

var must = suite.Must

// natsServer is a server in a process of its own.
type natsServer struct {
	*servers.Process
	addr string
}

func startServer(t testing.TB) *natsServer {
	t.Helper()
	suite.NeedCI(t)
	addr := servers.FreeAddr()
	s := &natsServer{addr: addr}
	var err error
	s.Process, err = servers.Start("nats", func(p *servers.Process) (*exec.Cmd, error) {
		cmd := exec.Command(os.Args[0], addr)
		cmd.Env = append(os.Environ(), serveEnv+"="+p.File("data"))
		return cmd, nil
	}, func(*servers.Process) bool { return s.setPassword("secret") == nil })
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// setPassword changes the password of the user app.
func (s *natsServer) setPassword(password string) error {
	admin, err := client.Connect("nats://admin:secret@"+s.addr, client.Timeout(patience))
	if err != nil {
		return err
	}
	defer admin.Close()
	answer, err := admin.Request("password", []byte(password), patience)
	if err == nil && string(answer.Data) != "<nil>" {
		err = errors.New(string(answer.Data))
	}
	return err
}
