package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestNodeIsReadyOnlyOnceItsLoginMayWrite(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*testing.T) limitedLogin{
		"etcd":                      etcdReader,
		"kubernetes":                kubernetesReader,
		"kubernetes without update": kubernetesCreator,
		"mysql":                     mysqlReader,
		"nats":                      natsReader,
		"postgres":                  postgresReader,
		"postgres without a schema": postgresRoleWithoutSchema,
		"redis":                     redisReader,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			login := create(t)
			awaitOutput(t, []string{"status", "--cluster", login.url}, 0, login.listing)

			worker := startWorker(t, login.url, "echo started"+idle, "--http", "0")
			_, addr, _ := strings.Cut(worker.stderr.next("url=http://127.0.0.1:"), "url=http://")
			probe := func(path string) (status int, body string) {
				return exchange(t, strings.TrimSuffix(addr, "/"), "GET "+path+" HTTP/1.0\r\nHost: localhost\r\n\r\n")
			}

			eventually(t, func() error {
				status, body := probe("/readyz")
				if status != http.StatusServiceUnavailable || strings.Contains(body, login.secret) {
					t.Fatalf("/readyz answers %d, want 503 and no password: %s", status, body)
				}
				if !strings.Contains(body, login.refusal) {
					return fmt.Errorf("/readyz does not say %q: %s", login.refusal, body)
				}
				return nil
			})
			if status, body := probe("/healthz"); status != http.StatusOK {
				t.Errorf("/healthz answers %d: %s", status, body)
			}

			login.grant()
			eventually(t, func() error {
				if status, body := probe("/readyz"); status != http.StatusOK {
					return fmt.Errorf("after the grant, /readyz answers %d: %s", status, body)
				}
				return nil
			})
			worker.stdout.next("started")
		})
	}
}

func TestWaitGivesUpIfTheLoginMayOnlyCreateRecords(t *testing.T) {
	t.Parallel()
	p := startNode(t, kubernetesCreator(t).url, "echo ran", "--wait", "0")
	p.exits(1)
	p.stderr.has("the server has not accepted this node's writes")
}

func TestUnitStatusGivesTheReasonWhyTheServerRefusesWrites(t *testing.T) {
	t.Parallel()
	login := redisReader(t)
	worker := prepareWorker(t, login.url, "true"+idle)
	systemd := listenAsSystemd(t, worker)
	worker.start()
	systemd.next("STATUS=the server has not accepted a write", login.refusal)

	login.grant()
	systemd.next("STATUS=running hello")
}
