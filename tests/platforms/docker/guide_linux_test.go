package docker

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// The tests of the guide mostly wait, so they run in parallel. The Dockerfile's tests run before them, because
// their builds would starve the guide's tests of CPU time.
func TestMain(m *testing.M) {
	suite.Parallel(3)
	os.Exit(m.Run())
}

func TestComposeWithADatabase(t *testing.T) {
	t.Parallel()
	hosts := startHosts(t, 2)
	startPostgres(t, hosts[0].dir)
	p := newProject(t, hosts, manual.Block(t, "guides/docker.md", "HIGHLANDER_CLUSTER=postgres"))
	p.testCompose()
	hosts[0].run("timeout 60 docker run --rm registry.example/app:1 2>&1 | grep 'HIGHLANDER_CLUSTER is not set'")
	p.checkLedgerSeesDoubleWork()
}

// One host follows the recipe for "docker run", and the other the recipe for Compose.
func TestUnchangedImage(t *testing.T) {
	t.Parallel()
	hosts := startHosts(t, 2)
	startPostgres(t, hosts[0].dir)
	p := newProject(t, hosts, manual.Block(t, "guides/docker.md", "HIGHLANDER_CLUSTER=postgres"))
	for _, h := range hosts {
		h.write("image/Dockerfile", "FROM busybox\nCOPY app /usr/bin/\nENTRYPOINT [\"/usr/bin/worker\"]\nUSER 1000\n")
		h.run("docker build --tag registry.example/app:1 image; cp ../highlander .")
	}
	ledger := p.ledgerFile + ":/ledger"

	hosts[0].run(strings.Replace(manual.Block(t, "guides/docker.md", "docker run -d"), "-v ", "-v "+ledger+" -v ", 1))
	p.next(worker)

	settings := "image: registry.example/app:1\nenv_file: cluster.env\nnetwork_mode: host\n" +
		strings.Replace(manual.Block(t, "guides/docker.md", "volumes:"), "[", "["+ledger+", ", 1)
	hosts[1].write("compose.yaml", "services:\n  worker:\n    "+strings.ReplaceAll(settings, "\n", "\n    "))
	hosts[1].run("docker compose up -d")
	await(t, func() error {
		_, err := hosts[1].try("docker compose logs | grep 'another node holds the id'")
		return err
	})

	hosts[0].run("docker stop worker")
	p.awaitEntry(0, worker, func(e entry) bool { return e.host == hosts[1].name })
	if violations := p.ledger().secondChildren(); len(violations) > 0 {
		t.Errorf("the worker ran twice: %v", violations)
	}
}

func TestComposeEmbedded(t *testing.T) {
	t.Parallel()
	newProject(t, startHosts(t, 3), embeddedEnv(t)).testCompose()
}

func (p *project) testCompose() {
	up, status, _ := strings.Cut(manual.Block(p.t, "guides/docker.md", "docker compose up"), "\n")
	for _, h := range p.hosts {
		h.run(up)
	}
	p.checkEditApplies()

	p.checkRollingDeploy(func(hosts []host) {
		for _, h := range hosts {
			old := p.settle()
			h.run("sed -i s/app:1/app:2/ compose.yaml\n" + up)
			p.awaitNodes(old, h)
			await(p.t, func() error {
				_, err := h.try(status)
				return err
			})
		}
	})
	p.checkKills()
	p.checkNetsplits()

	p.observe("an overlapping deploy", func() {
		for _, h := range p.hosts {
			oldNodes, oldContainers := p.settle(), strings.Fields(h.run("docker compose ps --quiet"))
			h.run("docker compose up --detach --no-recreate --scale worker=2 --scale cron=2")
			p.awaitNodes(oldNodes, h)
			h.run("docker rm $(docker stop " + strings.Join(oldContainers, " ") + ")")
		}
	})
	p.checkRecordsSurviveRestart()
}

// checkEditApplies replaces the crontab by a rename, as git does.
func (p *project) checkEditApplies() {
	p.settle()
	for _, h := range p.hosts {
		h.run(`sed -i '$a # id: added\n@every 2s /usr/bin/report' cron/crontab`)
	}
	p.next("shop/added")
}

func TestSwarm(t *testing.T) {
	t.Parallel()
	hosts := startHosts(t, 3)
	p := newProject(t, hosts, embeddedEnv(t), manual.Block(t, "guides/docker.md", "COPY cron"))
	manager := hosts[0]
	manager.run("docker swarm init --advertise-addr eth0")
	token := manager.run("docker swarm join-token --quiet manager")
	for _, h := range hosts[1:] {
		h.run("docker swarm join --advertise-addr eth0 --token " + token + " h1")
	}

	deploy := manual.Block(t, "guides/docker.md", "for node in")
	manager.run(deploy)
	p.checkRollingDeploy(func([]host) {
		p.updateStack("sed -i s/app:1/app:2/ swarm.yaml\n" + deploy)
	})
	p.checkKills()
	p.checkNetsplits()
	awaitManagers(t, hosts)

	p.observe("a new stack", func() {
		old := p.settle()
		manager.run("docker stack rm shop-jobs\n" + startFirst + deploy)
		p.awaitNodes(old, hosts...)
	})
	p.observe("an overlapping deploy", func() { p.updateStack("sed -i s/app:2/app:1/ swarm.yaml\n" + deploy) })
	p.checkRecordsSurviveRestart()
}

// awaitManagers waits until Swarm itself has recovered from a netsplit, which takes longer than Highlander needs.
func awaitManagers(t *testing.T, managers []host) {
	t.Helper()
	for _, h := range managers {
		await(t, func() error {
			nodes, err := h.try("docker node ls --format '{{.Status}} {{.ManagerStatus}}'")
			if strings.Count(nodes, "Ready Leader") != 1 || strings.Count(nodes, "Ready Reachable") != len(managers)-1 {
				return fmt.Errorf("the nodes of the swarm are %q (%w)", nodes, err)
			}
			return nil
		})
	}
}

// startFirst is a script that edits the stack for overlapping deploys. It makes the services global, because
// only a global service starts each new task on its predecessor's machine. Swarm cannot change the mode of an
// existing service, so the stack must be removed first. The script also adds a health check, which prolongs the
// overlap, because an old task runs until its successor is healthy.
const startFirst = `sed -i -e 's/replicas: 3/mode: global/' -e 's/max_replicas_per_node: 1, //' \
	-e 's/order: stop-first, delay: 10s/order: start-first, parallelism: 0/' \
	-e '/env_file/a\    healthcheck: {test: "true", interval: 5s}' swarm.yaml
`

// updateStack runs a script on the first manager, and waits until Swarm has replaced all tasks.
func (p *project) updateStack(script string) {
	p.t.Helper()
	old, manager := p.settle(), p.hosts[0]
	manager.run(script)
	p.awaitNodes(old, p.hosts...)
	await(p.t, func() error {
		states, err := manager.try("docker service inspect --format '{{.UpdateStatus.State}}' shop-jobs_worker shop-jobs_cron")
		if states != "completed\ncompleted" {
			return fmt.Errorf("the updates are %q (%w)", states, err)
		}
		return nil
	})
}

// embeddedEnv returns the guide's cluster.env for three hosts, with a new key.
func embeddedEnv(t *testing.T) string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return strings.Replace(manual.Block(t, "guides/docker.md", "HIGHLANDER_CLUSTER=gossip"), "your-key", base64.StdEncoding.EncodeToString(key), 1)
}

// startPostgres runs a PostgreSQL server at db.internal, with the role and the database from the manual. The
// server stops when the hosts are removed.
func startPostgres(t *testing.T, dir string) {
	servers.Need(t, "postgres")
	program, err := exec.LookPath("postgres")
	suite.Must(t, err)
	program, err = filepath.EvalSymlinks(program)
	suite.Must(t, err)

	hub := host{t: t, dir: dir, name: "hub"}
	hub.write("role.sql", manual.Block(t, "clusters/postgres.md", "create role"))
	hub.write("pg_hba.conf", manual.Block(t, "clusters/postgres.md", "host "))
	hub.run(`install -d -o nobody data
as_nobody() { setpriv --reuid nobody --regid nogroup --clear-groups ` + filepath.Dir(program) + `/"$@"; }
as_nobody initdb --pgdata data --username postgres --no-sync
as_nobody postgres --single -D data postgres <role.sql
cp pg_hba.conf data
as_nobody pg_ctl start --pgdata data --log data/log --options "-h '*' -k '' -c fsync=off"`)
}
