// Command elector runs a command in one pod, under client-go's leader election with its usual
// settings and the pod's name as identity. "make bench-pods" compares Highlander with it.
//
//	elector LEASE COMMAND
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: elector LEASE COMMAND")
	}
	lock, err := newLock(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:            lock,
		ReleaseOnCancel: true,
		LeaseDuration:   15 * time.Second,
		RenewDeadline:   10 * time.Second,
		RetryPeriod:     2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				// client-go has no token. The time tells one run from the next.
				cmd := exec.CommandContext(ctx, os.Args[2])
				cmd.Env = []string{"HIGHLANDER_ID=" + os.Args[1], fmt.Sprint("HIGHLANDER_TOKEN=", time.Now().UnixMilli())}
				log.Print("the command has ended: ", cmd.Run())
			},
			OnStoppedLeading: func() {},
		},
	})
}

func newLock(name string) (*resourcelock.LeaseLock, error) {
	inPod := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(&clientcmd.ClientConfigLoadingRules{}, &clientcmd.ConfigOverrides{})
	config, err := inPod.ClientConfig()
	if err != nil {
		return nil, err
	}
	namespace, _, err := inPod.Namespace()
	if err != nil {
		return nil, err
	}
	client, err := coordination.NewForConfig(config)
	if err != nil {
		return nil, err
	}

	pod, err := os.Hostname()
	return &resourcelock.LeaseLock{
		LeaseMeta:  metav1.ObjectMeta{Name: name, Namespace: namespace},
		Client:     client,
		LockConfig: resourcelock.ResourceLockConfig{Identity: pod},
	}, err
}
