package gossip_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/connect/statehome"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// home is the place of a default folder. It hangs until answers is closed, unless that is nil.
type home struct {
	statehome.Folder
	answers chan struct{}
}

func newHome(t *testing.T) home {
	return home{Path: filepath.Join(t.TempDir(), "folder"), Storage: statehome.Local}
}

// hanging returns h as it is while its mount does not answer.
func (h home) hanging(t *testing.T) (_ home, repair func()) {
	ctx, repair := context.WithCancel(t.Context())
	h.answers = make(chan struct{})
	context.AfterFunc(ctx, func() { close(h.answers) })
	return h, repair
}

// joinAt starts the node of a Go program whose default folder is in h.
func (w *world) joinAt(h home, name string, others ...*gossip.Cluster) *gossip.Cluster {
	w.t.Helper()
	ctx := statehome.WithOwner(w.t.Context(), statehome.Owner{Find: func(string, string) statehome.Folder {
		if h.answers != nil {
			<-h.answers
		}
		return h.Folder
	}})
	cfg, addrs := w.config, []string(nil)
	for _, c := range others {
		cfg, addrs = cfg.Meeting(), append(addrs, c.Addr())
	}
	c, err := w.tryJoinAs(ctx, cfg, bind(w.t, 0), name, addrs...)
	suite.Must(w.t, err)
	return c
}

func TestDefaultFolderKeepsACheckpointAcrossARestart(t *testing.T) {
	t.Parallel()
	w, h := newFolderWorld(t), newHome(t)
	first := w.joinAt(h, "a")
	suite.Must(t, saveTo(t, acquire(t, first, "id"), "paused"))
	first.Crash()

	began := time.Now()
	second := w.joinAt(h, "a")
	loadsFrom(t, acquire(t, second, "id"), "paused")
	if from := hooks.NodeOf(second).CatchUpFrom; from.Before(began) {
		t.Errorf("without a quorum, jobs catch up from %v", from)
	}
}

// The other id's checkpoint reaches the node too, as that of a crontab on gossip:// does.
func TestProgramWithoutCheckpointsWritesNothing(t *testing.T) {
	t.Parallel()
	w, h, standbyHome := newFolderWorld(t), newHome(t), newHome(t)
	other := w.join("other")
	worker := w.joinAt(h, "worker", other)
	acquire(t, worker, "mailer")
	suite.Must(t, saveTo(t, acquire(t, other, "job"), "state"))

	// A standby of that id needs a folder. It starts later, so the worker has had the same chance to find that out.
	standby := w.joinAt(standbyHome, "standby", other)
	go func() { _, _ = standby.Acquire(t.Context(), "job", highlander.AcquireOptions{}) }()
	w.awaitLog("opened the state folder", 1)
	w.closeAll()

	recordFile(t, standbyHome.Path, "job")
	if _, err := os.Stat(h.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the worker has a folder: %v", err)
	}
}

func TestRecordOfMessagesNeedsAFolderOnlyOnceItIsSaved(t *testing.T) {
	t.Parallel()
	w, h, id := newFolderWorld(t), newHome(t), hooks.HiddenID("notify", "shop")
	first := w.joinAt(h, "a")
	lease := acquire(t, first, id)
	loadsFrom(t, lease, "")
	if _, err := os.Stat(h.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the load has created a folder: %v", err)
	}

	suite.Must(t, saveTo(t, lease, "sent"))
	first.Crash()
	loadsFrom(t, acquire(t, w.joinAt(h, "a"), id), "sent")
}

func TestSecondProcessTakesOverADefaultFolderThatBothHaveStartedWithout(t *testing.T) {
	t.Parallel()
	w, h := newFolderWorld(t), newHome(t)
	first := w.joinAt(h, "a")
	second := w.joinAt(h, "a", first)
	suite.Must(t, saveTo(t, acquire(t, first, "one"), "1"))
	l := acquire(t, second, "two")
	loadsFrom(t, l, "")
	suite.Must(t, first.Close())
	w.awaitLog("took over the state folder", 1)
	suite.Must(t, saveTo(t, l, "2"))
	second.Crash()

	third := w.joinAt(h, "a")
	loadsFrom(t, acquire(t, third, "one"), "1")
	loadsFrom(t, acquire(t, third, "two"), "2")
}

func TestHomeThatHangsHoldsUpOnlyTheLoadsThatNeedIt(t *testing.T) {
	t.Parallel()
	w, h := newFolderWorld(t), newHome(t)
	first := w.joinAt(h, "a")
	suite.Must(t, saveTo(t, acquire(t, first, "id"), "paused"))
	suite.Must(t, first.Close())

	hanging, repair := h.hanging(t)
	restarted := w.joinAt(hanging, "a")
	l := acquire(t, restarted, "id")
	go func() {
		defer repair()
		w.awaitLog("the default state folder does not answer", 1)
	}()
	loadsFrom(t, l, "paused")

	// Another host has the checkpoint from the running cluster.
	hanging, _ = newHome(t).hanging(t)
	standby := w.joinAt(hanging, "b", restarted)
	suite.Must(t, l.Release(t.Context()))
	loadsFrom(t, acquire(t, standby, "id"), "paused")
}

func TestJoinOfACrontabEndsWithItsContextWhileTheHomeHangs(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	ctx, stop := context.WithCancel(t.Context())
	ctx = statehome.WithOwner(ctx, statehome.Owner{HasJobs: true, Find: func(string, string) statehome.Folder {
		stop()
		<-t.Context().Done()
		return statehome.Folder{}
	}})
	if _, err := w.tryJoinAs(ctx, w.config, bind(t, 0), "a"); !errors.Is(err, context.Canceled) {
		t.Errorf("Join has returned %v", err)
	}
}
