package endpoint

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestEarlierHolderLeavesALaterOneAlone(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	earlier, later := n.holder("10.1.0.1", 1), n.holder("10.1.0.2", 2)
	earlier.challengeTime = 0
	must(t, earlier.repair())
	must(t, later.repair())

	for range 3 {
		mustFail(t, earlier.repair(), "with the token 2") // it marks the slice
		mustFail(t, earlier.repair(), "with the token 2") // it sees its mark
		n.mustReach("10.1.0.2")
		must(t, later.repair())
	}
	must(t, earlier.withdrawAll(t.Context(), nil))
	n.mustReach("10.1.0.2")
}

func TestDelayedWriteOfAnEarlierHolderFails(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	must(t, n.holder("10.1.0.1", 1).repair())

	earlier := n.holder("10.1.0.2", 2)
	overtake := sync.OnceValue(n.holder("10.1.0.3", 3).repair)
	earlier.intercept(func(r *http.Request) error {
		if r.Method == http.MethodPut {
			return overtake()
		}
		return nil
	})
	mustFail(t, earlier.repair(), "with the token 3")
	n.mustReach("10.1.0.3")
}

func TestExpiredLeasePublishesNothing(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	h.term.lease = &fakeLease{token: 1, expires: time.Now()}
	mustFail(t, h.repair(), "lease has ended")
	n.mustReach("")
}

func TestHigherTokenOfAnotherClusterIsTakenOver(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	must(t, n.holder("10.1.0.1", 1<<60).repair())

	h := n.holder("10.1.0.2", 1)
	h.challengeTime = time.Hour
	for range 3 {
		mustFail(t, h.repair(), "silent for 1h")
	}
	h.challengeTime = 0
	must(t, h.repair())
	n.mustReach("10.1.0.2")
}

// challengeLongAgo returns an earlier holder that has challenged a later one for longer than it must.
func challengeLongAgo(t *testing.T) (*namespace, holder) {
	t.Helper()
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	must(t, n.holder("10.1.0.2", 2).repair())

	h := n.holder("10.1.0.1", 1)
	h.challengeTime = time.Hour
	for range 2 {
		mustFail(t, h.repair(), "with the token 2")
	}
	h.challenged[sliceName] = sighting{version: h.challenged[sliceName].version, at: time.Now().Add(-h.challengeTime)}
	return n, h
}

func TestOutageRestartsAChallenge(t *testing.T) {
	for _, resource := range []string{"services", "endpointslices"} {
		t.Run(resource, func(t *testing.T) {
			n, h := challengeLongAgo(t)
			down := true
			h.intercept(func(r *http.Request) error {
				if down && strings.Contains(r.URL.Path, resource) {
					return errors.New("connection refused")
				}
				return nil
			})
			mustFail(t, h.repair(), "unavailable")

			down = false
			mustFail(t, h.repair(), "with the token 2")
			n.mustReach("10.1.0.2")
		})
	}
}

func TestNewTermRestartsAChallenge(t *testing.T) {
	n, h := challengeLongAgo(t)
	h.start(t)
	defer h.work(t, func() {})()

	eventually(t, "the holder has read the slice", func() bool {
		err := h.Err()
		return err != nil && strings.Contains(err.Error(), "with the token 2") || n.reached() != "10.1.0.2"
	})
	n.mustReach("10.1.0.2")
}

func TestSliceIsRepaired(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	must(t, h.repair())

	edited := n.slice(sliceName)
	edited.Endpoints[0].Addresses = []string{"10.1.0.9"}
	edited.Labels = map[string]string{"team": "web"}
	must(t, n.admin.putSlice(t.Context(), edited))
	must(t, h.repair())
	n.mustReach("10.1.0.1")
	if labels := n.slice(sliceName).Labels; labels["team"] != "web" || labels[serviceLabel] != "web" {
		t.Errorf("the labels are %v", labels)
	}

	n.remove(n.admin.path("api/v1", "services/web"))
	n.createService("{ports: [{port: 81}]}")
	must(t, h.repair())
	svc, err := n.admin.getService(t.Context(), "web")
	must(t, err)
	if s := n.slice(sliceName); s.OwnerReferences[0].UID != svc.UID || s.Ports[0].Port != 81 {
		t.Errorf("the slice of the new Service is %+v", s)
	}

	h.repairInterval = 50 * time.Millisecond
	h.start(t)
	defer h.work(t, func() {})()
	for range 2 {
		n.remove(n.admin.slicesPath() + "/" + sliceName)
		eventually(t, "the slice is back", func() bool { return n.reached() == "10.1.0.1" })
	}
}

func TestSliceInOrderIsNotWritten(t *testing.T) {
	for name, spec := range map[string]string{"ports": plainService, "no ports": "{clusterIP: None}"} {
		t.Run(name, func(t *testing.T) {
			n := newNamespace(t, spec, rulesOfTheDocs(t))
			h := n.holder("10.1.0.1", 1)
			h.report(h.repair(), h.term)
			h.intercept(func(r *http.Request) error {
				if r.Method != http.MethodGet {
					return errors.New("a needless write")
				}
				return nil
			})
			must(t, h.repair())
			n.mustReach("10.1.0.1")
		})
	}
}

func TestPortsAndFamiliesComeFromTheService(t *testing.T) {
	n := newNamespace(t, `{clusterIP: None, ports: [ {name: a, port: 80, targetPort: web, appProtocol: http}, {name: b, port: 53, protocol: UDP}, {name: c, port: 81, targetPort: side}]}`,
		rulesOfTheDocs(t)+podRule)
	n.create("api/v1", "pods", `{metadata: {name: web-1}, spec: {serviceAccountName: web, nodeName: host-1,
  initContainers: [{name: side, image: x, restartPolicy: Always, ports: [{name: side, containerPort: 4040}]}],
  containers: [{name: app, image: x, ports: [{name: web, containerPort: 8080}]}]}}`)

	h := n.holder("10.1.0.1", 1)
	h.self.name, h.self.addresses[ipv6] = "web-1", "fd00::1"
	must(t, h.repair())

	ports := []port{{"a", "TCP", "http", 8080}, {"b", "UDP", "", 53}, {"c", "TCP", "", 4040}}
	labels := map[string]string{serviceLabel: "web", managerLabel: "highlander", headlessLabel: ""}
	for name, address := range map[string]string{sliceName: "10.1.0.1", "web-highlander-ipv6": "fd00::1"} {
		s := n.slice(name)
		e := s.Endpoints[0]
		if !slices.Equal(s.Ports, ports) || !maps.Equal(s.Labels, labels) ||
			e.Addresses[0] != address || !e.Conditions.Ready || e.NodeName != "host-1" || e.TargetRef.Name != "web-1" {
			t.Errorf("%s is %+v", name, s)
		}
	}
}

func TestStandbyReportsMistakes(t *testing.T) {
	rules := rulesOfTheDocs(t)
	for name, test := range map[string]struct{ spec, rules, want string }{
		"no Service":   {"", rules, "does not exist"},
		"selector":     {"{selector: {app: web}, ports: [{port: 80}]}", rules, "has a selector"},
		"ExternalName": {"{type: ExternalName, externalName: web.test}", rules, "ExternalName"},
		"other family": {"{clusterIP: None, ipFamilyPolicy: SingleStack, ipFamilies: [IPv6]}", rules, "needs an IPv6 address"},
		"no create":    {plainService, strings.Replace(rules, "[create]", "[list]", 1), `cannot create resource "endpointslices"`},
		"no update":    {plainService, strings.Replace(rules, "get, update", "get", 1), `cannot update resource "endpointslices"`},
		"no pods":      {"{ports: [{port: 80, targetPort: web}]}", rules, `cannot get resource "pods"`},
		"none":         {plainService, rules, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNamespace(t, test.spec, test.rules)
			h := n.holder("10.1.0.1", 1)
			mustFail(t, h.Err(), "not been checked")

			h.report(h.sync(t.Context(), nil), nil)
			if test.want == "" {
				must(t, h.Err())
			} else {
				mustFail(t, h.Err(), test.want)
			}
			n.mustReach("")
		})
	}
}

func TestHandOverIsOneWrite(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	first, second := n.holder("10.1.0.1", 1), n.holder("10.1.0.2", 2)
	must(t, first.repair())
	before := n.slice(sliceName).Generation

	// The work of first ends. That of second fails some checks before it passes one.
	first.handOverTime, second.handOverTime = time.Hour, time.Hour
	ended, end := context.WithCancel(t.Context())
	end()
	first.hold(&term{ctx: ended, starting: ended, node: first.term.node, lease: first.term.lease})
	waiting, stopWaiting := context.WithCancel(t.Context())
	var standby sync.WaitGroup
	standby.Go(func() { first.standBy(waiting) })
	defer standby.Wait()
	defer stopWaiting()

	checks := 0
	second.health = func(context.Context) error {
		if checks++; checks < 6 {
			return errors.New("connection refused")
		}
		return nil
	}
	second.term.lease = &fakeLease{token: 2, lost: make(chan struct{})}
	second.start(t)
	defer second.work(t, func() {})()
	defer close(second.term.lease.(*fakeLease).lost) // or Run would keep the address for an hour

	eventually(t, "the address is replaced", func() bool { return n.reached() == "10.1.0.2" })
	if writes := n.slice(sliceName).Generation - before; writes != 1 {
		t.Errorf("the hand-over has changed the endpoints %d times", writes)
	}
}

func TestAddressIsWithdrawnWithoutASuccessor(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	h.handOverTime = 50 * time.Millisecond
	h.start(t)

	for range 2 {
		stop := h.work(t, func() {})
		eventually(t, "the address is published", func() bool { return n.reached() == "10.1.0.1" })
		stop()
		eventually(t, "the address is withdrawn", func() bool { return n.reached() == "" })
	}
	if token := n.slice(sliceName).token(); token != 1 {
		t.Errorf("the slice has the token %d", token)
	}
}

func TestLostLeaseWithdrawsTheAddressAtOnce(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	lost := make(chan struct{})
	h.handOverTime, h.term.lease = time.Hour, &fakeLease{token: 1, lost: lost}
	h.start(t)
	defer h.work(t, func() {})()

	eventually(t, "the address is published", func() bool { return n.reached() == "10.1.0.1" })
	close(lost)
	eventually(t, "the address is withdrawn", func() bool { return n.reached() == "" })
}

func TestStartingHolderRemovesADeadOneAndWaitsForItsHealth(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	must(t, n.holder("10.1.0.1", 1).repair())

	h := n.holder("10.1.0.2", 2)
	var listening atomic.Bool
	h.health = func(context.Context) error {
		if !listening.Load() {
			return errors.New("connection refused")
		}
		return nil
	}
	h.start(t)
	defer h.work(t, func() {})()

	eventually(t, "the holder has written the slice", func() bool { return n.slice(sliceName).token() == 2 })
	n.mustReach("")
	listening.Store(true)
	eventually(t, "the address is published", func() bool { return n.reached() == "10.1.0.2" })
}

func TestHangingServerDoesNotHoldUpTheStop(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	var hanging sync.RWMutex
	h.intercept(func(*http.Request) error {
		hanging.RLock()
		defer hanging.RUnlock()
		return nil
	})
	h.start(t)

	stop := h.work(t, func() {})
	eventually(t, "the address is published", func() bool { return n.reached() == "10.1.0.1" })
	hanging.Lock()
	stop()
	hanging.Unlock()
	eventually(t, "the address is withdrawn", func() bool { return n.reached() == "" })
}

func TestOutageMakesOnlyAnUnpublishedHolderUnready(t *testing.T) {
	n := newNamespace(t, plainService, rulesOfTheDocs(t))
	h := n.holder("10.1.0.1", 1)
	h.repairInterval, h.checkInterval = 50*time.Millisecond, 50*time.Millisecond
	var down atomic.Bool
	var refused atomic.Int64
	h.intercept(func(*http.Request) error {
		if !down.Load() {
			return nil
		}
		refused.Add(1)
		return errors.New("connection refused")
	})
	staysReady := func() {
		t.Helper()
		eventually(t, "the node is ready", func() bool { return h.Err() == nil })
		refused.Store(0)
		down.Store(true)
		eventually(t, "requests are retried", func() bool { return refused.Load() > 2 })
		must(t, h.Err())
	}
	h.start(t)
	staysReady()

	stop := h.work(t, func() {})
	eventually(t, "the holder is unready", func() bool { return h.Err() != nil })
	stop()
	eventually(t, "the standby is ready", func() bool { return h.Err() == nil })

	defer h.work(t, func() {})()
	eventually(t, "the holder is unready again", func() bool { return h.Err() != nil })
	down.Store(false)
	staysReady()
	n.mustReach("10.1.0.1")
}
