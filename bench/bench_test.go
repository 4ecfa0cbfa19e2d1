package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"highlander/internal/fleet"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	fleet.Main(openServer, peers)
	natsMain()
	setMain()
	os.Exit(m.Run())
}

// What is measured stands in the table, with as many rounds as were asked for.
func TestBenchPrintsARowForEachMeasurement(t *testing.T) {
	suite.NeedCI(t)
	for name, test := range map[string]struct {
		need string // a program
		only string
		rows int
	}{
		"embedded":   {only: "embedded/hand-over,embedded/kill,embedded/run,embedded/heal", rows: 4},
		"many ids":   {only: "embedded/1000", rows: 2},
		"PostgreSQL": {need: "postgres", only: "postgres/hand-over,postgres/kill,postgres/lock", rows: 6},
		"etcd":       {only: "etcd/hand-over,etcd/1000", rows: 3},
		"Kubernetes": {need: "kube-apiserver", only: "kubernetes/hand-over", rows: 2},
		"NATS":       {only: "nats/hand-over", rows: 1},
		"health":     {only: "embedded/health", rows: 2},
		"MySQL":      {need: servers.MySQLProgram(), only: "mysql/hand-over,mysql/lock", rows: 3},
		"Redis":      {need: "redis-server", only: "redis/hand-over,redis/kill,redis/restart", rows: 4},
	} {
		t.Run(name, func(t *testing.T) {
			if test.need != "" {
				servers.Need(t, test.need)
			}
			t.Parallel()
			if strings.HasPrefix(test.only, "embedded") && suite.RunIsolated(t) {
				return
			}
			var text strings.Builder
			b := &bench{out: &text, rounds: 1, only: strings.Split(test.only, ",")}
			if err := b.run(t.Context()); err != nil {
				t.Fatal(err)
			}
			out := text.String()
			row := regexp.MustCompile(`(?m)^\| .+ \| \d+(\.\d+)? m?s \| \d+(\.\d+)? m?s \| 1 \|$`)
			if got := len(row.FindAllString(out, -1)); got != test.rows {
				t.Errorf("%d rows, not %d:\n%s", got, test.rows, out)
			}
		})
	}
}

func TestUnknownNameIsAnErrorThatSaysWhatIsAllowed(t *testing.T) {
	err := (&bench{only: []string{"speed"}}).run(t.Context())
	if want := `-only "speed": embedded, embedded/`; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("the error is %v, not %s", err, want)
	}
}

func TestRowHasMedianSlowestAndRounds(t *testing.T) {
	got := summary([]time.Duration{5 * time.Second, 1 * time.Millisecond, 2 * time.Millisecond}, fleet.Format)
	if want := "2.00 ms | 5.00 s | 3"; got != want {
		t.Errorf("got %s, not %s", got, want)
	}
}
