package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/gossip/internal/statedir"
	"highlander/internal/connect/smallfile"
	"highlander/internal/hooks"
)

// lastWriteTimeout is how long Close waits for the state folder. Confirmed saves are there already.
const lastWriteTimeout = 5 * time.Second

// hangingWrite is how long a write takes before the status shows it. A busy disk can take a few seconds.
const hangingWrite = 10 * time.Second

// stateFolder carries out the writes of the coordinator.Node, in a goroutine of its own, so that a
// slow disk delays no lease. A nil stateFolder is that of a node without one.
type stateFolder struct {
	dir      *statedir.Dir                  // nil until the node has locked the folder; after start, only the goroutine uses it
	content  statedir.Content               // until start
	takeover atomic.Pointer[folderTakeover] // nil unless the node has found the folder locked by another process
	optional bool
	log      *slog.Logger
	warning  *sharedText // highlander.MemberWarnings.Folder
	setHint  func(hooks.Hint)

	writes  chan coordinator.Write // has room for the one that is under way, and the last one
	abort   context.CancelFunc
	stopped chan struct{}

	// Only the goroutine uses these.
	damaged  []string // the files that were set aside, until an operator deletes them
	failing  bool
	failures reminder
	delays   reminder
}

// openStateFolder locks and reads cfg.State. It returns nil if the node is to run without a folder. If the folder is
// a default that is deferred, the goroutine opens it later.
func openStateFolder(cfg Config, isDeferred bool, log *slog.Logger, warning *sharedText, setHint func(hooks.Hint)) (*stateFolder, error) {
	f := &stateFolder{optional: cfg.StateOptional || isDeferred, log: log, warning: warning, setHint: setHint}
	switch {
	case isDeferred:
		return f, nil
	case cfg.State == "":
		return nil, nil
	}
	path := smallfile.ExpandHome(cfg.State)
	if cfg.sharesPorts() && !cfg.StateOptional {
		if err := statedir.InheritParent(path); err != nil {
			return nil, fmt.Errorf("gossip: %w", err)
		}
	}

	dir, content, err := statedir.Open(path, cfg.Label, cfg.StateOptional)
	locked, isLocked := errors.AsType[*statedir.Locked](err)
	switch {
	case err == nil:
		log.Info("read the state folder", "folder", cfg.State, "records", len(content.Records))
		f.use(dir, content.SetAside)
		f.content = content
		if isInRelease(dir.Path()) {
			log.Warn("the state folder is inside a linked directory, where a deploy would leave it behind; set state to a path outside", "folder", dir.Path())
		}
	case isLocked && (cfg.StateOptional || cfg.sharesPorts()):
		log.Info("another process uses the state folder; this node takes it over when that process ends", "folder", cfg.State)
		f.takeover.Store(&folderTakeover{locked: locked, since: time.Now()})
	case cfg.StateOptional:
		f.warnUnusable(err)
		return nil, nil
	default:
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return f, nil
}

// isInRelease reports whether the working directory is a symbolic link such as /srv/app/current, and path lies in
// the link's target.
func isInRelease(path string) bool {
	link, _ := os.Getwd()
	if _, err := os.Readlink(link); err != nil {
		return false
	}
	release, err := filepath.EvalSymlinks(link)
	return err == nil && strings.HasPrefix(path, release+string(filepath.Separator))
}

// use makes dir the folder to write to. setAside are the damaged files that were found when it was opened.
func (f *stateFolder) use(dir *statedir.Dir, setAside []string) {
	for _, path := range setAside {
		f.log.Warn("a damaged file of the state folder was set aside; its record is lost unless another node has it", "file", path)
	}
	f.dir, f.damaged = dir, dir.Damaged()
	f.updateWarning(nil)
}

// warnUnusable sets the warning for a folder that cannot be opened, and logs it if it is new.
func (f *stateFolder) warnUnusable(err error) {
	if text := "cannot use " + err.Error(); text != f.warning.get() {
		f.log.Warn("this node runs without its state folder, and keeps its records only in memory", "error", err)
		f.warning.set(text)
	}
}

// updateWarning sets the warning, given the error of the last write.
func (f *stateFolder) updateWarning(err error) {
	for len(f.damaged) > 0 && isDeleted(f.damaged[0]) {
		f.damaged = f.damaged[1:]
	}

	switch {
	case err != nil:
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			err = errno // without the file, which differs from write to write
		}
		f.warning.set(fmt.Sprintf("cannot write %s: %v", f.dir.Path(), err))
	case len(f.damaged) > 0:
		f.warning.set(f.dir.Path() + " has *.damaged files, whose records may be lost")
	default:
		f.warning.set("")
	}
}

func isDeleted(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// describe adds the folder to what other nodes learn of this one.
func (f *stateFolder) describe(self coordinator.Peer) coordinator.Peer {
	if f == nil || f.dir == nil {
		return self
	}
	const maxPath = 100 // it has to fit into a greeting
	self.Folder, self.FolderPath = f.dir.IDs(), f.dir.Path()
	if path := []rune(self.FolderPath); len(path) > maxPath {
		self.FolderPath = "..." + string(path[len(path)-maxPath:])
	}
	return self
}

// restore gives a new node the content of the folder.
func (f *stateFolder) restore(node *coordinator.Node) {
	if f != nil && f.dir != nil {
		node.Restore(f.content.Node, f.content.Records, f.optional)
		f.content = statedir.Content{}
	}
}

// start starts the goroutine, which reports to a.
func (f *stateFolder) start(a *agent) {
	if f == nil {
		return
	}
	ctx, abort := context.WithCancel(context.Background())
	f.writes, f.abort, f.stopped = make(chan coordinator.Write, 2), abort, make(chan struct{})
	go func() {
		defer close(f.stopped)
		if a.c.home.isDeferred() && !f.openDeferred(a) || f.dir == nil && !f.takeOver(a) {
			return
		}
		defer f.dir.Close()
		for w := range f.writes {
			result := f.write(ctx, a, w)
			a.post(func() { a.node.Written(result) })
		}
	}()
}

// write carries out a write, and logs its problems.
func (f *stateFolder) write(ctx context.Context, a *agent, w coordinator.Write) coordinator.WriteResult {
	results := make(chan coordinator.WriteResult, 1)
	go func() { results <- f.dir.Write(ctx, w) }()
	var result coordinator.WriteResult
	select {
	case result = <-results:
	case <-time.After(coordinator.SlowWrite):
		if f.delays.due(0) {
			f.log.Warn("a write to the state folder is slow", "records", len(w.Records), "waited", coordinator.SlowWrite)
		}
		result = f.awaitSlowWrite(a, results)
	}

	err := result.Node
	for _, recordErr := range result.Records {
		err = cmp.Or(err, recordErr)
	}
	f.updateWarning(err)
	switch {
	case err == nil && f.failing:
		f.failing = false
		f.log.Info("the state folder can be written again")
	case err == nil || !f.failures.due(0):
	case f.optional:
		f.failing = true
		f.log.Warn("cannot write the state folder; until that works, a restart of all nodes may forget the checkpoints that change", "error", err)
	default:
		f.failing = true
		f.log.Error("cannot write the state folder; until that works, the saves of this node fail", "error", err)
	}
	return result
}

// awaitSlowWrite waits for the result of a write, and tells the cluster if the write hangs. The saves of this node wait
// too, unless the folder is a default.
func (f *stateFolder) awaitSlowWrite(a *agent, results <-chan coordinator.WriteResult) coordinator.WriteResult {
	isSkipped := a.c.home != nil
	if isSkipped {
		a.post(a.node.SkipFolder)
	}
	select {
	case result := <-results:
		return result
	case <-time.After(hangingWrite - coordinator.SlowWrite):
	}
	f.warning.set(f.dir.Path() + " does not answer")
	if !isSkipped {
		f.setHint(hooks.Hint{FolderHangs: true})
		defer f.setHint(hooks.Hint{})
	}
	return <-results
}

// finish hands over the last write of a node that ends.
func (f *stateFolder) finish(node *coordinator.Node) {
	if f == nil {
		return
	}
	if node.HasFolder() {
		f.writes <- node.LastWrite()
	}
	close(f.writes)
}

// close unlocks the folder. After start it must follow finish, and waits for the last write. Nothing
// can interrupt a disk that hangs: the goroutine then keeps the lock until its write returns.
func (f *stateFolder) close() {
	if f == nil {
		return
	}
	if f.stopped == nil {
		if f.dir != nil {
			f.dir.Close()
		}
		return
	}

	defer f.abort()
	select {
	case <-f.stopped:
	case <-time.After(lastWriteTimeout):
		f.log.Warn("gave up waiting for the state folder; it may lack the latest history", "waited", lastWriteTimeout)
	}
}

// carryOutFolder does the part of r that concerns state folders.
func (a *agent) carryOutFolder(r coordinator.Ready) {
	if r.Write != nil {
		a.c.folder.writes <- *r.Write
	}
	if len(r.MissingFolders) > 0 {
		a.c.log.Warn("checkpoints and jobs wait for nodes whose state folders may be newer; start them, or what only they have is lost",
			"folders", strings.Join(r.MissingFolders, ","), "at_most", coordinator.FolderWait)
	}
}
