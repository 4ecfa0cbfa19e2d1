package kubernetes_test

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"highlander"
	"highlander/kubernetes"
)

// The credentials are found as kubectl finds them; in a pod, they are those of its service
// account.
func ExampleOpen() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	cluster, err := kubernetes.Open("kubernetes://jobs")
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	worker := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	if err := highlander.Serve(ctx, cluster, "worker", worker); err != nil {
		log.Print(err)
	}
}

// A program that has a clientset already passes its client, under another name than this
// package's.
func ExampleNew() {
	config, err := rest.InClusterConfig()
	if err != nil {
		log.Fatal(err)
	}
	client, err := clientset.NewForConfig(config)
	if err != nil {
		log.Fatal(err)
	}
	cluster, err := kubernetes.New(client.CoordinationV1().Leases("jobs"))
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	migrate := func(context.Context) error { return nil }
	if err := highlander.Run(context.Background(), cluster, "migrate", migrate); err != nil {
		log.Print(err)
	}
}
