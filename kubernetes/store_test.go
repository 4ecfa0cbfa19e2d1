package kubernetes_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	rbac "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"highlander/internal/test/netproxy"
	"highlander/kubernetes"
	"highlander/store"
	"highlander/store/storetest"
)

func TestStore(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	storetest.TestStore(t, func(t *testing.T) store.Store { return openStore(t, n.url(n.access)) })
}

func openStore(t testing.TB, url string) store.Store {
	t.Helper()
	c, err := kubernetes.Open(url)
	must(t, err)
	return c.Store()
}

func TestTheObjectOfAnotherProgramIsLeftAlone(t *testing.T) {
	n := newNamespace(t, sharedServer(t))
	theirs := &coordination.Lease{
		Name: "highlander.id.worker",
		Spec: coordination.LeaseSpec{HolderIdentity: new("controller")},
	}
	theirs, err := n.leases().Create(t.Context(), theirs, meta.CreateOptions{})
	must(t, err)
	s := openStore(t, n.url(n.access))
	defer s.Close()
	err = s.Swap(t.Context(), store.Record{Key: "id/worker", Value: "ours"}, store.Record{Key: "id/other", Value: "ours"})
	want := "the Lease object " + n.name + "/highlander.id.worker is another program's, as its labels do not match app.kubernetes.io/managed-by=highlander,!highlander/prefix: delete it, or rename the id"
	if err == nil || err.Error() != want {
		t.Errorf("error %v\nwant  %v", err, want)
	}
	if now, err := n.leases().Get(t.Context(), theirs.Name, meta.GetOptions{}); err != nil || now.ResourceVersion != theirs.ResourceVersion {
		t.Errorf("the object was changed to %+v, %v", now, err)
	}
	if all := storetest.First(t, s); len(all.Records) != 1 || all.Records[0].Key != "id/other" {
		t.Errorf("the watch tells of %+v; want id/other alone", all)
	}
}

func TestErrorsSayWhatIsMissing(t *testing.T) {
	n := newNamespace(t, sharedServer(t))
	n.rights.deny()
	expired := rest.CopyConfig(n.access)
	expired.BearerToken = "expired"
	elsewhere := &namespace{t: t, name: n.name + "-typo"}

	swap := func(r store.Record) func(store.Store) error {
		return func(s store.Store) error { return s.Swap(t.Context(), r) }
	}
	watch := func(s store.Store) error {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		return s.Watch(ctx, func(store.Changes) { cancel() })
	}
	for _, c := range []struct {
		url  string
		call func(store.Store) error
		want string
	}{
		{n.url(n.access), watch, `cannot list resource "leases"`},
		{n.url(n.access), swap(store.Record{Key: "a", Value: "new"}), `cannot create resource "leases"`},
		{n.url(n.access), swap(store.Record{Key: "a", Revision: "1/x", Value: "new"}), `cannot update resource "leases"`},
		{n.url(n.access), swap(store.Record{Key: "a", Revision: "1/x"}), `cannot delete resource "leases"`},
		{n.url(expired), watch, "the API server does not accept the credentials"},
		{n.url(expired), swap(store.Record{Key: "a", Value: "new"}), "the API server does not accept the credentials"},
		{elsewhere.url(n.server), swap(store.Record{Key: "a", Value: "new"}), `namespaces "` + elsewhere.name + `" not found`},
	} {
		s := openStore(t, c.url)
		defer s.Close()
		err := c.call(s)
		for end := time.Now().Add(patience); err == nil || errors.Is(err, context.Canceled); err = c.call(s) { // until the server knows
			if time.Now().After(end) {
				t.Fatalf("no error, want %s", c.want)
			}
		}
		if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("error %v, want one line with %s", err, c.want)
		}
	}
}

// Such a Role is common for client-go's leader election, whose Lease has a fixed name.
func TestARoleWithResourceNamesIsNamedAndPilesUpNoObjects(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	s := openStore(t, n.url(n.access))
	defer func() { _ = s.Close() }()
	roles := n.admin.RbacV1().Roles(n.name)
	role, err := roles.Get(t.Context(), "highlander", meta.GetOptions{})
	must(t, err)
	full := role.Rules
	setRules := func(rules ...rbac.PolicyRule) {
		role.Rules = rules
		role, err = roles.Update(t.Context(), role, meta.UpdateOptions{})
		must(t, err)
	}
	unnamed, named := full[0], full[0]
	unnamed.Verbs, named.ResourceNames = []string{"create", "list", "watch"}, []string{"worker"}
	setRules(unnamed, named)

	for _, r := range []store.Record{{Key: "node/a-1", Revision: "1/x", Value: "renewed"}, {Key: "node/a-2", Value: "new"}} {
		eventually(t, "the error of "+r.Key+" names resourceNames", func() bool {
			err := s.Swap(t.Context(), r)
			return err != nil && strings.Contains(err.Error(), `cannot update resource "leases"`) && strings.Contains(err.Error(), "without resourceNames")
		})
	}
	if _, err := n.leases().Get(t.Context(), "highlander.node.a-2", meta.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("a node that cannot renew has created another session: %v", err)
	}

	setRules(full...)
	eventually(t, "a session is created again", func() bool { return s.Swap(t.Context(), store.Record{Key: "node/a-3", Value: "new"}) == nil })
}

// Such as when the machine of an API server is lost: client-go alone would notice after
// 45 s, when the leases have run out.
func TestAWatchEndsWhenItsConnectionIsDead(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	proxy, err := netproxy.New(n.addr())
	must(t, err)
	defer proxy.Close()
	s := openStore(t, n.urlAt(proxy.Addr()))
	defer s.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	const limit = 25 * time.Second
	var late *time.Timer
	err = s.Watch(ctx, func(store.Changes) {
		proxy.CutReceive()
		late = time.AfterFunc(limit, cancel)
	})
	if !late.Stop() {
		t.Errorf("it ended after %v only: %v", limit, err)
	}
}
