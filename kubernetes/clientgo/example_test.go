package clientgo_test

import (
	"context"
	"crypto/rand"
	"log"
	"os/signal"
	"syscall"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"highlander"
	"highlander/kubernetes"
	"highlander/kubernetes/clientgo"
)

// This is the release between one that uses only client-go and one that uses only Highlander.
func ExampleHold() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	config, err := rest.InClusterConfig()
	if err != nil {
		log.Fatal(err)
	}
	lock := &resourcelock.LeaseLock{ // as in the previous release
		LeaseMeta:  meta.ObjectMeta{Namespace: "jobs", Name: "worker"},
		Client:     coordination.NewForConfigOrDie(config),
		LockConfig: resourcelock.ResourceLockConfig{Identity: rand.Text()},
	}
	worker := highlander.ServiceFunc(func(ctx context.Context) error { // was OnStartedLeading
		<-ctx.Done()
		return nil
	})
	spec, err := clientgo.Hold(highlander.ChildSpec{ID: "worker", Service: worker}, lock, 15*time.Second)
	if err != nil {
		log.Fatal(err)
	}

	cluster, err := kubernetes.Open("kubernetes://jobs")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()
	if err := highlander.Supervise(highlander.OneForOne, highlander.Wrap(cluster, spec)).Serve(ctx); err != nil {
		log.Print(err)
	}
}
