package main

import (
	"context"
	"crypto/rand"
	"net"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"highlander"
)

func init() { klog.SetSlogLogger(quiet) } // client-go logs every step

// elect uses client-go as its example does.
func elect(ctx context.Context, server, id string, child highlander.ServiceFunc) error {
	at, err := url.Parse(server)
	if err != nil {
		return err
	}
	config, err := clientcmd.BuildConfigFromFlags("", at.Query().Get("kubeconfig"))
	if err != nil {
		return err
	}
	config.Dial = new(net.Dialer).DialContext // otherwise all clients in this process share one connection
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	defer utilnet.CloseIdleConnectionsFor(client.Transport)
	clients, err := kubernetes.NewForConfigAndClient(config, client)
	if err != nil {
		return err
	}
	elected := make(chan struct{})
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Name: id, Namespace: at.Host},
			Client:     clients.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: rand.Text()},
		},
		ReleaseOnCancel: true,
		LeaseDuration:   15 * time.Second,
		RenewDeadline:   10 * time.Second,
		RetryPeriod:     2 * time.Second,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { close(elected) },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return err
	}
	leading, release := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer release() // only when the child has returned
		select {
		case <-elected:
			_ = child(ctx)
		case <-ctx.Done():
		}
	}()
	elector.Run(leading)
	return nil
}
