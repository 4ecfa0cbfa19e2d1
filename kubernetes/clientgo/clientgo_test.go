package clientgo_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"highlander"
	"highlander/kubernetes/clientgo"
)

// These tests run client-go's elector in virtual time. The rolling switch on a real API server
// is tested in package kubernetes.

const leaseDuration = 15 * time.Second

// memoryLease is a Lease object.
type memoryLease struct {
	mu      sync.Mutex
	record  resourcelock.LeaderElectionRecord
	version int
}

// memoryLock is one replica's access to a memoryLease.
type memoryLock struct {
	resourcelock.LeaseLock // for the identity
	lease                  *memoryLease
	version                int
	cut                    atomic.Bool
	replyDelay             atomic.Int64
}

func newLock(lease *memoryLease, identity string) *memoryLock {
	l := &memoryLock{lease: lease}
	l.LockConfig.Identity = identity
	return l
}

func (l *memoryLock) Get(context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if l.cut.Load() {
		return nil, nil, errors.New("cut off")
	}
	l.lease.mu.Lock()
	defer l.lease.mu.Unlock()
	l.version = l.lease.version
	raw, err := json.Marshal(l.lease.record) // as LeaseLock does
	return new(l.lease.record), raw, err
}

func (l *memoryLock) Update(_ context.Context, record resourcelock.LeaderElectionRecord) error {
	l.lease.mu.Lock()
	if l.cut.Load() || l.version != l.lease.version {
		l.lease.mu.Unlock()
		return errors.New("cut off, or a conflict")
	}
	l.version++
	l.lease.record, l.lease.version = record, l.version
	l.lease.mu.Unlock()
	if delay := time.Duration(l.replyDelay.Load()); delay > 0 {
		l.cut.Store(true)
		time.Sleep(delay)
	}
	return nil
}

// scene is a child under Hold, and a client-go replica that waits for its lock.
type scene struct {
	lock      *memoryLock
	running   atomic.Bool
	starts    atomic.Int64
	causes    chan error    // why the child was stopped
	rivalLed  chan struct{} // closed when the other replica leads
	stop      context.CancelFunc
	stopRival context.CancelFunc
}

// newScene returns when the child runs. The child takes stopTime to stop.
func newScene(t *testing.T, stopTime time.Duration) *scene {
	lease := &memoryLease{}
	s := &scene{lock: newLock(lease, "new"), causes: make(chan error, 10), rivalLed: make(chan struct{})}
	spec, err := clientgo.Hold(highlander.ChildSpec{Service: highlander.ServiceFunc(func(ctx context.Context) error {
		s.running.Store(true)
		defer s.running.Store(false)
		s.starts.Add(1)
		<-ctx.Done()
		s.causes <- context.Cause(ctx)
		time.Sleep(stopTime)
		return nil
	})}, s.lock, leaseDuration)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	run := func(f func(context.Context)) context.CancelFunc {
		ctx, cancel := context.WithCancel(klog.NewContext(t.Context(), klog.Logger{}))
		running.Go(func() { f(ctx) })
		synctest.Wait()
		return cancel
	}

	s.stop = run(func(ctx context.Context) { _ = spec.Service.Serve(ctx) })
	if !s.running.Load() {
		t.Fatal("the child does not run, though the lock is free")
	}
	s.stopRival = run(func(ctx context.Context) {
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
			Lock: newLock(lease, "old"), LeaseDuration: leaseDuration, RenewDeadline: 10 * time.Second, RetryPeriod: 10 * time.Millisecond,
			ReleaseOnCancel: true,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(context.Context) {
					if s.running.Load() {
						t.Error("two leaders")
					}
					close(s.rivalLed)
				},
				OnStoppedLeading: func() {},
			},
		})
	})
	return s
}

func TestTheLockIsRenewedUntilTheChildHasReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stopTime = 2 * leaseDuration
		s := newScene(t, stopTime)
		s.stop()
		start := time.Now()
		<-s.rivalLed
		if took := time.Since(start); took > stopTime+time.Second {
			t.Errorf("the next leader came after %v: the lock was not released", took)
		}
	})
}

func TestTheChildStopsBeforeTheLockExpires(t *testing.T) {
	for name, fault := range map[string]func(*memoryLock){
		"cut off":                func(l *memoryLock) { l.cut.Store(true) },
		"the last reply is slow": func(l *memoryLock) { l.replyDelay.Store(int64(4 * time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t, highlander.DefaultShutdown)
				fault(s.lock)
				<-s.rivalLed
				if cause := <-s.causes; !errors.Is(cause, highlander.ErrLeaseLost) {
					t.Errorf("the cause is %v, want ErrLeaseLost", cause)
				}

				s.lock.replyDelay.Store(0)
				s.lock.cut.Store(false)
				time.Sleep(time.Minute)
				if s.running.Load() {
					t.Error("the child runs beside the other leader")
				}
				s.stopRival()
				time.Sleep(5 * time.Second)
				if !s.running.Load() {
					t.Error("the child does not run again, though the lock is free")
				}
			})
		})
	}
}

// Other replicas do not notice a renewal that falls into the same second as the one before.
func TestARenewalCountsFromTheStartOfItsSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := &memoryLease{}
		time.Sleep(900 * time.Millisecond) // the clock starts at a whole second
		start, lock := time.Now(), newLock(lease, "new")
		ctx, cancel := context.WithCancel(klog.NewContext(t.Context(), klog.Logger{}))
		defer cancel()
		spec, err := clientgo.Hold(highlander.ChildSpec{Service: highlander.ServiceFunc(func(ctx context.Context) error {
			lock.cut.Store(true)
			<-ctx.Done()
			cancel()
			return nil
		})}, lock, leaseDuration)
		if err != nil {
			t.Fatal(err)
		}
		_ = spec.Service.Serve(ctx)
		if ran, most := time.Since(start), leaseDuration-highlander.DefaultShutdown-900*time.Millisecond; ran > most {
			t.Errorf("the child was stopped after %v, want at most %v", ran, most)
		}
	})
}

func TestAShortOutageStopsNoChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t, 0)
		s.lock.cut.Store(true)
		time.Sleep(6 * time.Second)
		s.lock.cut.Store(false)
		time.Sleep(time.Minute)
		if n := s.starts.Load(); n != 1 || !s.running.Load() {
			t.Errorf("the child was started %d times, and runs: %v", n, s.running.Load())
		}
	})
}

func TestAChildThatFailsReleasesTheLock(t *testing.T) {
	lease, failure := &memoryLease{}, errors.New("failed")
	spec, err := clientgo.Hold(highlander.ChildSpec{Service: highlander.ServiceFunc(func(context.Context) error { return failure })}, newLock(lease, "new"), leaseDuration)
	if err != nil {
		t.Fatal(err)
	}
	if err := spec.Service.Serve(klog.NewContext(t.Context(), klog.Logger{})); !errors.Is(err, failure) || lease.record.HolderIdentity != "" {
		t.Errorf("Serve returned %v, and the holder is %q", err, lease.record.HolderIdentity)
	}
}

func TestBadArguments(t *testing.T) {
	child := highlander.ServiceFunc(func(context.Context) error { return nil })
	lock := newLock(nil, "a")
	for _, c := range []struct {
		spec     highlander.ChildSpec
		lock     resourcelock.Interface
		duration time.Duration
		want     string
	}{
		{highlander.ChildSpec{}, lock, leaseDuration, "Service is nil"},
		{highlander.ChildSpec{Service: child}, nil, leaseDuration, "the lock is nil"},
		{highlander.ChildSpec{Service: child}, newLock(nil, ""), leaseDuration, "set LockConfig.Identity"},
		{highlander.ChildSpec{Service: child}, lock, 0, "leaseDuration is 0s"},
		{highlander.ChildSpec{Service: child}, lock, 15500 * time.Millisecond, "whole seconds"},
		{highlander.ChildSpec{Service: child}, lock, 8 * time.Second, "Shutdown is 5s; at most half of leaseDuration, 4s"},
	} {
		if _, err := clientgo.Hold(c.spec, c.lock, c.duration); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("error %v, want %s", err, c.want)
		}
	}
}
