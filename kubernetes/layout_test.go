package kubernetes_test

import (
	"strings"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"highlander/internal/test/suite"
	"highlander/kubernetes"
	"highlander/store"
	"highlander/store/storetest"
)

// kube-state-metrics makes a time series of each value of holderIdentity.
func TestRenewalsLeaveHolderIdentityUnchanged(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	l := acquire(t, open(t, n.url(n.access), store.WithTTL(time.Minute), func(o *store.Options) { o.RenewInterval = 100 * time.Millisecond }), "worker", 0)
	before, err := n.leases().List(t.Context(), meta.ListOptions{})
	must(t, err)
	renewedSince := time.Now().Add(time.Minute)
	eventually(t, "the lease is renewed", func() bool { return l.Expires().After(renewedSince) })

	if len(before.Items) != 2 {
		t.Fatalf("%d objects, want an id and a session", len(before.Items))
	}
	// A node leaves out its interval while the server is slow.
	identity := func(o *coordination.Lease) string {
		return strings.Replace(*o.Spec.HolderIdentity, `,"interval_ms":100`, "", 1)
	}
	for _, old := range before.Items {
		now, err := n.leases().Get(t.Context(), old.Name, meta.GetOptions{})
		must(t, err)
		if identity(now) != identity(&old) {
			t.Errorf("%s changed from %s to %s", old.Name, *old.Spec.HolderIdentity, *now.Spec.HolderIdentity)
		}
	}
}

func TestOnlyTheBeatOfALiveSessionMovesToTheAnnotation(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	s := openStore(t, n.url(n.access))
	defer func() { _ = s.Close() }()
	w := storetest.Watch(t, s)
	for _, c := range []struct{ key, value, holder string }{
		{"node/live", `{"node":"a","beat":17,"later":{"x":1,"beat":0}}`, `{"node":"a","beat":0,"later":{"x":1,"beat":0}}`},
		{"node/quoted", `{"node":",\"beat\":5","beat":17}`, `{"node":",\"beat\":5","beat":0}`},
		{"node/ended", `{"node":"a","beat":17,"ended":true}`, `{"node":"a","beat":17,"ended":true}`},
		{"id/other", `{"id":"a","beat":17}`, `{"id":"a","beat":17}`},
	} {
		must(t, s.Swap(t.Context(), store.Record{Key: c.key, Value: c.value}))
		if got := w.Next().Records[0].Value; got != c.value {
			t.Errorf("%s is read as %s, want %s", c.key, got, c.value)
		}
		o, err := n.leases().Get(t.Context(), "highlander."+strings.ReplaceAll(c.key, "/", "."), meta.GetOptions{})
		must(t, err)
		if *o.Spec.HolderIdentity != c.holder {
			t.Errorf("%s is stored as %s, want %s", c.key, *o.Spec.HolderIdentity, c.holder)
		}
	}

	const edited = `{"node":"a","beat":3}`
	n.edit("highlander.node.live", func(o *coordination.Lease) { o.Spec.HolderIdentity = new(edited) })
	if got := w.Next().Records[0].Value; got != edited {
		t.Errorf("with a stale annotation, %s is read as %s", edited, got)
	}
}

func TestLabelsAndAnnotationsOfOthersAreKept(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	s := openStore(t, n.url(n.access))
	defer func() { _ = s.Close() }()
	const key, name = "node/a", "highlander.node.a"
	mark := func(value string) {
		n.edit(name, func(o *coordination.Lease) {
			meta.SetMetaDataLabel(&o.ObjectMeta, "team", value)
			meta.SetMetaDataAnnotation(&o.ObjectMeta, "example.com/note", value)
		})
	}
	write := func(over store.Record, value, wantMark, wantBeat string) {
		t.Helper()
		must(t, s.Swap(t.Context(), store.Record{Key: key, Revision: over.Revision, Value: value}))
		o, err := n.leases().Get(t.Context(), name, meta.GetOptions{})
		must(t, err)
		if o.Labels["team"] != wantMark || o.Annotations["example.com/note"] != wantMark || o.Annotations["highlander/beat"] != wantBeat {
			t.Errorf("after writing %s, the labels are %v and the annotations %v", value, o.Labels, o.Annotations)
		}
	}

	write(store.Record{}, `{"node":"a","beat":1}`, "", "1")
	mark("listed")
	listed := storetest.First(t, s).Records[0]
	write(listed, `{"node":"a","beat":2}`, "listed", "2")

	w := storetest.Watch(t, s)
	mark("watched")
	write(w.Next().Records[0], `{"node":"a","beat":3,"ended":true}`, "watched", "")
}

func TestPrefixesAreSeparateClusters(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	url := n.url(n.access)
	billing := open(t, strings.Replace(url, "?", "/billing?", 1))
	for _, c := range []*store.Cluster{billing, open(t, url), open(t, url+"&prefix=highlander"), open(t, url+"&prefix=bill")} {
		acquire(t, c, "worker", 0)
		members, err := c.Members(t.Context())
		must(t, err)
		if len(members) != 1 {
			t.Errorf("the members are %v, want only %s", members, c.Node())
		}
	}

	same, err := kubernetes.NewWithPrefix(n.leases(), "billing", store.WithLogger(suite.Logger()))
	must(t, err)
	defer func() { _ = same.Close() }()
	if holder, err := same.Lookup(t.Context(), "worker"); err != nil || holder.Node != billing.Node() {
		t.Errorf("NewWithPrefix sees the holder %+v, %v; want %s", holder, err, billing.Node())
	}
	_, err = n.leases().Get(t.Context(), "highlander-billing.id.worker", meta.GetOptions{})
	must(t, err)
}

func TestStoreWithTheLongestPrefix(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	s := openStore(t, n.url(n.access)+"&prefix="+strings.Repeat("p", 40))
	defer func() { _ = s.Close() }()
	key := strings.Repeat("k", 200)
	must(t, s.Swap(t.Context(), store.Record{Key: key, Value: "1"}))
	if all := storetest.First(t, s).Records; len(all) != 1 || all[0].Key != key {
		t.Errorf("the records are %+v, want that of the longest key", all)
	}
}
