package gossip

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/gossip/internal/statedir"
	"highlander/internal/connect/statehome"
	"highlander/internal/hooks"
)

const (
	// lookTime is how long a node that may never need its default folder waits at its start to learn whether the folder
	// exists. A longer wait means that the home hangs.
	lookTime = time.Second

	// needCheckEvery is how often a node without its default folder checks whether one of its ids has a checkpoint.
	needCheckEvery = time.Second

	upSinceTimeout = 5 * time.Second
)

// defaultFolder decides when a node without Config.State uses the folder of its [statehome.Owner] (rule Default
// folder). A folder that exists is opened at the start, like a named folder. Otherwise the node creates it when it first
// loads or saves, or when an id that it waits for has a checkpoint. So a program without checkpoints writes nothing.
//
// A nil defaultFolder is that of a node with Config.State, or of an owner without a default.
type defaultFolder struct {
	owner statehome.Owner
	began time.Time

	found  chan struct{} // closed when place and exists are set
	place  statehome.Folder
	exists bool

	isUsedFromStart bool
	lastUsed        time.Time     // when an earlier process last wrote the folder that this node has read at its start
	needed          chan struct{} // has room for one

	ready     chan struct{} // closed when loads and saves may begin
	readyOnce sync.Once
}

// findDefaultFolder returns the default folder for cfg, which has its defaults, or nil. It stops waiting for a home
// that hangs when ctx ends.
func findDefaultFolder(ctx context.Context, cfg Config) *defaultFolder {
	if cfg.State != "" || cfg.folderOwner.Find == nil {
		return nil
	}
	bind := cfg.Bind
	if bind == "" && !slices.Contains(loopbackPorts(), cfg.Port.Addr().String()) {
		bind = ":0" // the program may open another Port next time
	}

	d := &defaultFolder{owner: cfg.folderOwner, began: time.Now(), found: make(chan struct{}), needed: make(chan struct{}, 1), ready: make(chan struct{})}
	go func() { // nothing can interrupt a home that hangs, so Close does not wait for this
		defer close(d.found)
		d.place = d.owner.Find(cfg.Label, bind)
		_, err := os.Stat(d.place.Path)
		d.exists = err == nil
	}()

	var giveUp <-chan time.Time
	if !d.owner.HasJobs {
		giveUp = time.After(lookTime)
	}
	select {
	case <-d.found:
		d.isUsedFromStart = d.exists || d.owner.HasJobs
	case <-giveUp:
	case <-ctx.Done():
	}
	return d
}

// isDeferred reports whether the node has started without looking into the folder.
func (d *defaultFolder) isDeferred() bool { return d != nil && !d.isUsedFromStart }

// isKnownAbsent reports whether the node has looked for the folder, and has not found it.
func (d *defaultFolder) isKnownAbsent() bool { return d.isDeferred() && isClosed(d.found) && !d.exists }

// noteContent takes in the state that the node has read at its start.
//
// On gossip://, it drops the wait for the folders of other programs (rule Folder wait). All processes of a program share
// their folder there, so it has each of their saves, and the other programs may never start again.
func (d *defaultFolder) noteContent(state *coordinator.NodeState, isLocal bool) {
	d.lastUsed = time.Unix(0, state.Clock)
	if isLocal {
		name := filepath.Base(d.place.Path)
		state.Others = slices.DeleteFunc(state.Others, func(other coordinator.FolderRef) bool {
			return !strings.HasSuffix(name, strings.TrimPrefix(filepath.Base(other.Path), "...")) // a long path is cut
		})
	}
}

func (d *defaultFolder) need() {
	select {
	case d.needed <- struct{}{}:
	default:
	}
}

// awaitNeed returns true when the node needs the folder and knows its place, and false if the cluster is closed first.
func (d *defaultFolder) awaitNeed(a *agent) bool {
	check := time.NewTicker(needCheckEvery)
	defer check.Stop()
	for found := (chan struct{})(nil); ; {
		select {
		case <-check.C:
			a.post(func() {
				if a.node.ClaimsCheckpoint() {
					d.need()
				}
			})
		case <-d.needed:
			found = d.found
		case <-found:
			return true
		case <-a.c.ctx.Done():
			return false
		}
	}
}

// openDeferred gives the default folder to the node as soon as the node needs it. It returns false if the node stays
// without the folder.
func (f *stateFolder) openDeferred(a *agent) bool {
	d := a.c.home
	if !d.awaitNeed(a) {
		return false
	}
	if d.place.Path == "" {
		d.admit(a.c.ctx, a.c, d.place.Storage)
		return false
	}

	dir, content, err := statedir.Open(d.place.Path, a.c.cfg.Label, true)
	locked, isLocked := errors.AsType[*statedir.Locked](err)
	switch {
	case err == nil:
		f.adopt(a, dir, content)
		f.log.Info("opened the state folder", "folder", dir.Path(), "records", len(content.Records))
	case isLocked:
		f.takeover.Store(&folderTakeover{locked: locked, since: time.Now()})
	default:
		f.warnUnusable(err)
	}
	d.admit(a.c.ctx, a.c, d.place.Storage)
	return err == nil || isLocked && f.takeOver(a)
}

// await returns when a load or save may begin, or with an error when ctx or the lease ends.
//
// If the home hangs, they begin without the folder, unless it may have the only record of this node's ids: the program
// would otherwise forget its pauses.
func (d *defaultFolder) await(ctx context.Context, l *clusterLease) error {
	if d == nil || isClosed(d.ready) {
		return nil
	}
	d.need()
	for {
		select {
		case <-d.ready:
			return nil
		case <-l.Done():
			return highlander.ErrLeaseLost
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(coordinator.SlowWrite):
		}

		isKnown := isClosed(d.found) && !d.exists
		l.agent.do(func() { isKnown = isKnown || l.agent.node.ClaimsCheckpoint() })
		if c, warning := l.agent.c, "the default state folder does not answer"; c.folderWarning.get() != warning && !isClosed(d.ready) {
			c.folderWarning.set(warning)
			c.log.Warn(warning, "checkpoints_wait", !isKnown)
		}
		if isKnown {
			d.admit(l.agent.c.ctx, l.agent.c, statehome.Shared)
		}
	}
}

// admit applies the guards for a folder on the given storage, and then lets loads and saves begin. Only the first call counts.
func (d *defaultFolder) admit(ctx context.Context, c *Cluster, storage statehome.Storage) {
	d.readyOnce.Do(func() {
		defer close(d.ready)
		if storage == statehome.Unusable || storage == statehome.Temporary {
			c.log.Warn("this node has no lasting state folder: a restart of all nodes forgets the checkpoints and the record of the jobs, with their pauses",
				"remedy", "add state=DIR to the gossip:// URL, with a folder on a disk or volume that lasts")
		}
		hint := hooks.Hint{HasTemporaryState: storage == statehome.Temporary}
		if mayBeOutdated(storage, c.cfg.Quorum) {
			ctx, cancel := context.WithTimeout(ctx, upSinceTimeout)
			defer cancel()
			report, _ := c.Inspect(ctx) // after an error, this node's own start counts
			hint.UpSince = d.upSince(report.Members, c.cfg.Quorum)
			hooks.NodeOf(c).CatchUpFrom = hint.UpSince
		}
		hooks.NodeOf(c).NewHintPart()(hint)
	})
}

// mayBeOutdated reports whether a default folder may lack a tick that has run, so that the jobs must not catch up from it.
//
// Nobody has chosen that folder, so without a quorum the jobs may have run without it, as under another user. And if it
// is not on a local disk, it may have hung on all hosts at once. In these cases the records are certain to be complete
// only since the cluster has been up.
func mayBeOutdated(storage statehome.Storage, quorum int) bool {
	return storage != statehome.Unusable && (quorum <= 1 || storage != statehome.Local)
}

// upSince returns since when the jobs have been in this cluster without a break. Each node passes that time on in its
// hint, so that it outlasts a rolling deploy. Without a quorum, nodes with other work say nothing about these jobs.
//
// For a Go program, a node also counts if it has been running since before the program stopped. It has the records in
// its memory, from which the program would catch up even without a folder.
func (d *defaultFolder) upSince(members []highlander.Member, quorum int) time.Time {
	earliest := d.began
	for _, m := range members {
		hint := hooks.ParseHint(m.Hint)
		hasSameID := hint.Work.IDSum == hooks.IDSum(d.owner.ID)
		isSameProgram := d.owner.ID == "" && hint.Work.IDSum == "" && !hint.UpSince.IsZero() && !hooks.AreRivals(hint.Program, hooks.MainModule())
		hasStayed := !d.owner.HasJobs && m.Since.Before(d.lastUsed)
		counts := hasSameID || isSameProgram || hasStayed || quorum > 1
		if since := cmp.Or(hint.UpSince, m.Since); counts && !since.IsZero() && since.Before(earliest) {
			earliest = since
		}
	}
	return earliest
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
