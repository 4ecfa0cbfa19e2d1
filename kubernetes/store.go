// Package kubernetes keeps leases in a namespace of a Kubernetes cluster.
//
// Package store has the rules by which nodes share ids; docs/clusters/kubernetes.md has the
// rights that are needed, and docs/reference/servers.md the limits.
//
// Importing the package lets highlander.Open accept its URLs:
//
//	import _ "highlander/kubernetes"
//
//	cluster, err := highlander.Open(ctx, "kubernetes://jobs")
//
// [Open] also takes options, and [New] takes the program's own client.
package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	coordination "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/klog/v2"

	"highlander/internal/connect/driver"
	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/servererr"
	"highlander/kubernetes/internal/apiproxy"
	"highlander/store"
)

// kubernetesStore keeps each record in a Lease object, as programs often have the right to
// use these, for leader election. All records are of one type, so one watch tells of
// all changes in the order of the writes.
type kubernetesStore struct {
	leases    Leases
	layout    layout
	transport *transport       // nil if the client is the program's
	route     *httpproxy.Route // of the program's client; a transport names the proxy itself

	handshakes      handshakes
	seen            seenMetadata
	updateForbidden atomic.Bool // the server has refused the last update
	tokenFloor      atomic.Uint64
}

// writesAtOnce is how many records of a Swap are written at a time. With more, the records
// are not written sooner, and renewals take longer.
const writesAtOnce = 8

// Leases are the Lease objects of a namespace: CoordinationV1().Leases(namespace) of a clientset.
type Leases interface {
	Create(context.Context, *coordination.Lease, meta.CreateOptions) (*coordination.Lease, error)
	Update(context.Context, *coordination.Lease, meta.UpdateOptions) (*coordination.Lease, error)
	Delete(ctx context.Context, name string, opts meta.DeleteOptions) error
	Get(ctx context.Context, name string, opts meta.GetOptions) (*coordination.Lease, error)
	List(context.Context, meta.ListOptions) (*coordination.LeaseList, error)
	Watch(context.Context, meta.ListOptions) (watch.Interface, error)
}

// Swap implements store.Store.
func (s *kubernetesStore) Swap(ctx context.Context, records ...store.Record) error {
	ctx = withoutLog(ctx)
	var writes errgroup.Group
	writes.SetLimit(writesAtOnce)
	for _, r := range records {
		writes.Go(func() error { return s.swap(ctx, s.layout.object(r)) })
	}
	return s.explain(writes.Wait())
}

// swap writes an object, or deletes it if it has no value.
func (s *kubernetesStore) swap(ctx context.Context, o *coordination.Lease) (err error) {
	stored, deleted := o.ResourceVersion != "", *o.Spec.HolderIdentity == ""
	switch {
	case !stored && deleted:
		return nil
	case deleted:
		err = s.leases.Delete(ctx, o.Name, meta.DeleteOptions{Preconditions: &meta.Preconditions{UID: &o.UID, ResourceVersion: &o.ResourceVersion}})
	case stored:
		s.seen.addTo(o)
		_, err = s.leases.Update(ctx, o, meta.UpdateOptions{})
		s.updateForbidden.Store(apierrors.IsForbidden(err))
	default:
		return s.create(ctx, o)
	}
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil // the record has another revision
	}
	return err
}

// create creates an object, unless the node could not update it. Such a node starts a new
// session after each TTL, and their objects would pile up.
func (s *kubernetesStore) create(ctx context.Context, o *coordination.Lease) error {
	if s.updateForbidden.Load() {
		if _, err := s.leases.Update(ctx, o, meta.UpdateOptions{DryRun: []string{meta.DryRunAll}}); apierrors.IsForbidden(err) {
			return err
		}
	}
	_, err := s.leases.Create(ctx, o, meta.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		return s.checkOwner(ctx, o.Name)
	}
	return err
}

// checkOwner returns an error if the existing object belongs to another program: Watch
// does not tell of such an object.
func (s *kubernetesStore) checkOwner(ctx context.Context, name string) error {
	o, err := s.leases.Get(ctx, name, meta.GetOptions{})
	switch {
	case apierrors.IsNotFound(err): // it was deleted meanwhile
		return nil
	case err != nil || s.layout.owns(o):
		return err
	}
	return fmt.Errorf("the Lease object %s/%s is another program's, as its labels do not match %s: delete it, or rename the id", o.Namespace, name, s.layout.selector())
}

// Watch implements store.Store. The server ends each watch after an hour, and that of a slow
// client earlier, which is no error.
func (s *kubernetesStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	ctx = withoutLog(ctx)
	all, err := s.reconnectAndList(ctx, meta.ListOptions{LabelSelector: s.layout.selector()})
	if apierrors.IsNotFound(err) { // a missing namespace gives an empty list
		return fmt.Errorf("the server has no Lease API (coordination.k8s.io/v1); it must be the API server of Kubernetes 1.14 or later: %w", err)
	}
	if err != nil {
		return s.explain(err)
	}

	watching := ctx
	if s.transport != nil {
		var stop context.CancelFunc
		watching, stop = s.transport.whileAnswering(ctx)
		defer stop()
	}
	if err := s.watch(watching, all, tell); watching.Err() == nil {
		return err
	}
	return context.Cause(ctx) // nil after a silence: if that lasts, the next Watch reports it
}

// watch tells of a list, and of the changes since.
func (s *kubernetesStore) watch(ctx context.Context, all *coordination.LeaseList, tell func(store.Changes)) error {
	changes, err := s.leases.Watch(ctx, meta.ListOptions{LabelSelector: s.layout.selector(), ResourceVersion: all.ResourceVersion})
	if err != nil {
		return s.explain(err)
	}
	defer changes.Stop()
	var records []store.Record
	for i := range all.Items {
		if r, ok := s.layout.record(&all.Items[i]); ok {
			records = append(records, r)
		}
	}
	s.seen.reset(all.Items)
	s.tokenFloor.Store(highestOldToken(all.Items))
	tell(store.Changes{All: true, Records: records})
	for event := range changes.ResultChan() {
		o, ok := event.Object.(*coordination.Lease)
		if !ok {
			return s.explain(apierrors.FromObject(event.Object))
		}
		s.seen.note(o, event.Type == watch.Deleted)
		r, ok := s.layout.record(o)
		if event.Type == watch.Deleted {
			r = store.Record{Key: r.Key}
		}
		if ok {
			tell(store.Changes{Records: []store.Record{r}})
		}
	}
	return nil
}

// Close implements store.Store.
func (s *kubernetesStore) Close() error {
	if s.transport != nil {
		s.transport.close()
	}
	return nil
}

// explain adds the remedy to an error of a proxy, of authentication or of authorization, and marks
// the errors of an overloaded server.
func (s *kubernetesStore) explain(err error) error {
	err = apiproxy.Explain(s.route, err)
	switch {
	case apierrors.IsTooManyRequests(err), apierrors.IsTimeout(err), apierrors.IsServerTimeout(err),
		apierrors.IsInternalError(err) && strings.Contains(err.Error(), "etcdserver: request timed out"):
		return servererr.Mark(err, servererr.Slow)
	case apierrors.IsUnauthorized(err):
		return fmt.Errorf("the API server does not accept the credentials, which may have expired: %w", err)
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), `resource "leases"`): // not a quota or an admission policy
		return fmt.Errorf("%w: the account needs a Role with get, list, watch, create, update and delete on leases, without resourceNames", driver.Denied(err))
	}
	return err
}

// withoutLog keeps client-go from logging the errors that it returns.
func withoutLog(ctx context.Context) context.Context { return klog.NewContext(ctx, klog.Logger{}) }
