package metrics_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/metrics"
)

func TestEachReplicaSaysWhetherItRunsTheChild(t *testing.T) {
	c, started := highlandertest.New(), make(chan struct{})
	wrap := func(node string) *highlander.Singleton {
		s := highlander.Wrap(c.Node(node), highlander.ChildSpec{ID: "mailer", Service: highlander.ServiceFunc(func(ctx context.Context) error {
			close(started)
			<-ctx.Done()
			return nil
		})})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = s.Serve(ctx)
		}()
		t.Cleanup(func() {
			cancel()
			<-ended
		})
		return s
	}
	holder := wrap("a")
	<-started
	for s, runs := range map[*highlander.Singleton]string{holder: "1", highlander.Wrap(c.Node("b"), highlander.ChildSpec{ID: "mailer", Service: highlander.ServiceFunc(nil)}): "0"} {
		want := `
			# HELP highlander_has_holder 1 if this node knows a node that has the lease, else 0.
			# TYPE highlander_has_holder gauge
			highlander_has_holder{id="mailer"} 1
			# HELP highlander_holder_changes_total How often this node got the lease.
			# TYPE highlander_holder_changes_total counter
			highlander_holder_changes_total{id="mailer"} ` + runs + `
			# HELP highlander_overlaps_total How often this node had to stop the child because another one ran it, too, as after a netsplit.
			# TYPE highlander_overlaps_total counter
			highlander_overlaps_total{id="mailer"} 0
			# HELP highlander_running 1 if the child runs on this node, else 0.
			# TYPE highlander_running gauge
			highlander_running{id="mailer"} ` + runs + `
`
		if err := testutil.CollectAndCompare(metrics.Of(s), strings.NewReader(want), "highlander_running", "highlander_has_holder", "highlander_holder_changes_total", "highlander_overlaps_total"); err != nil {
			t.Error(err)
		}
	}
	if problems, err := testutil.CollectAndLint(metrics.Of(holder)); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
}

func TestFailuresAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		fail := func(context.Context) error { return errors.New("boom") }
		released := make(chan struct{})
		hang := func(context.Context) error {
			<-released
			return nil
		}
		var served sync.WaitGroup
		serve := func(id string, child highlander.ServiceFunc, opt highlander.Option) *highlander.Singleton {
			spec := highlander.ChildSpec{ID: id, Service: child, Shutdown: time.Millisecond}
			s := highlander.Wrap(highlandertest.New().Node("a"), spec, opt, highlander.WithLogger(suite.Logger()))
			served.Go(func() { _ = s.Serve(ctx) })
			return s
		}
		crashing := serve("crashing", fail, highlander.WithBackoff(time.Minute))
		hung := serve("hung", hang, highlander.WithHealthCheck(highlander.HealthCheck{Check: fail, Interval: time.Millisecond}))
		ineligible := serve("ineligible", hang, highlander.WithEligibility(highlander.Eligibility{Check: fail}))
		time.Sleep(100 * time.Millisecond)

		for s, want := range map[*highlander.Singleton]map[string]float64{
			crashing:   {"failures_total": 4, "backing_off": 1},
			hung:       {"health_check_failures_total": 3, "unhealthy_total": 1, "hung": 1},
			ineligible: {"ineligible": 1},
		} {
			for _, name := range []string{"failures_total", "health_check_failures_total", "unhealthy_total", "hung", "backing_off", "ineligible"} {
				if got := valueOf(t, s, "highlander_"+name); got != want[name] {
					t.Errorf("%v: highlander_%s is %v, want %v", s, name, got, want[name])
				}
			}
		}
		cancel()
		close(released)
		served.Wait()
	})
}

// valueOf returns the value of a counter or gauge of s.
func valueOf(t *testing.T, s *highlander.Singleton, name string) float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.Of(s))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if metric := family.GetMetric()[0]; family.GetName() == name {
			return metric.GetCounter().GetValue() + metric.GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

func TestEachPartOfAProgramRegistersItsOwn(t *testing.T) {
	registry := prometheus.NewRegistry()
	for _, id := range []string{"mailer", "reports"} {
		s := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: id, Service: highlander.ServiceFunc(nil)})
		registry.MustRegister(metrics.Of(s))
	}
	if n, err := testutil.GatherAndCount(registry, "highlander_running"); n != 2 || err != nil {
		t.Errorf("%d metrics, %v; want 2", n, err)
	}
}

type clusterOfThree struct{ highlander.Cluster }

func (clusterOfThree) Members(context.Context) ([]highlander.Member, error) {
	return make([]highlander.Member, 3), nil
}

func TestIDThatIsNoTextDoesNoHarm(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.Of(highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "caf\xe9"})))
	if _, err := registry.Gather(); err != nil {
		t.Error(err)
	}
}

func TestClusterSaysHowManyNodesItHas(t *testing.T) {
	if got := testutil.ToFloat64(metrics.OfCluster(clusterOfThree{highlandertest.New().Node("a")})); got != 3 {
		t.Errorf("highlander_members is %v, want 3", got)
	}
}

func TestAlertRules(t *testing.T) {
	servers.Need(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", "alerts_test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The dashboard asks for metrics that there are.
func TestDashboardUsesExistingMetrics(t *testing.T) {
	text, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("%d panels: %v", len(dashboard.Panels), err)
	}
	code, err := os.ReadFile("metrics.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			_, name, _ := strings.Cut(target.Expr, "highlander_")
			name = strings.FieldsFunc(name, func(r rune) bool { return r != '_' && (r < 'a' || r > 'z') })[0]
			if !strings.Contains(string(code), `, "`+name+`", `) {
				t.Errorf("there is no metric highlander_%s", name)
			}
		}
	}
}
