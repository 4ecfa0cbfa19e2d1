// Command controller-runtime has a manager on each of its replicas, with a Runnable
// that runs on one of them. Highlander decides which, not the manager's own
// election: that one gives all Runnables to one replica, and ends the process when
// the replica loses its lease. Leases are in the namespace of the pod, or of the kubeconfig.
//
// A take-over may fall between two ticks, or into one: then the new replica does
// that tick again. So give each tick a key, the time that it was planned for, and
// let it be part of the name of what the tick creates: the API server refuses a
// second one.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/go-logr/logr"
	ctrl "sigs.k8s.io/controller-runtime"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"highlander"
	"highlander/kubernetes"
)

func main() {
	ctrl.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{
		Metrics: metrics.Options{BindAddress: "0"}, // so that replicas can share a machine
	})
	if err != nil {
		log.Fatal(err)
	}
	cluster, err := kubernetes.Open("kubernetes://")
	if err != nil {
		log.Fatal(err)
	}
	child := highlander.ChildSpec{ID: "controller-runtime", Service: highlander.ServiceFunc(tick)}
	if err := manager.Add(once{highlander.Wrap(cluster, child, highlander.WithBackoff(30*time.Second))}); err != nil {
		log.Fatal(err)
	}
	if err := manager.Start(ctrl.SetupSignalHandler()); err != nil {
		log.Fatal(err) // without Close: the manager gives up on children after 30 s, and the lease must outlast them
	}
	cluster.Close()
}

// once is a Singleton as a Runnable.
type once struct{ *highlander.Singleton }

// NeedLeaderElection tells the manager to start it on every replica.
func (once) NeedLeaderElection() bool { return false }

func (o once) Start(ctx context.Context) error {
	if err := o.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
		return err
	}
	return nil
}

// tick is the child. It begins with the tick of the current second, which the
// replica before may have done.
func tick(ctx context.Context) error {
	for planned := time.Now().Truncate(time.Second); ; planned = planned.Add(time.Second) {
		select {
		case <-time.After(time.Until(planned)):
			fmt.Println("tick", planned.UTC().Format(time.RFC3339))
		case <-ctx.Done():
			return nil
		}
	}
}
