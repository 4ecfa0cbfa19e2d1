package node

import (
	"context"
	"net/http"
	"strings"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/nodename"
	"highlander/internal/hooks"
	"highlander/internal/ops/rollout"
	"highlander/internal/sys/lifefile"
)

// startTrial has the command and its checks decide whether this node's revision passes. Without
// --revision it does nothing.
func (r *runner) startTrial(cluster highlander.Cluster, service *commandService, checks *Checks) {
	if r.cfg.Revision == "" {
		return
	}

	mark := &tryMark{name: strings.Join([]string{"try", r.clusterURL, nodename.Host(cluster.Node()), r.cfg.ID, r.cfg.Revision}, "\n")}
	r.trial = rollout.New(cluster, hooks.NodeOf(cluster).NewHintPart(), r.cfg.ID, r.cfg.Revision, mark, r.log)
	checks.ReportTo(r.trial)
	run := service.run
	service.run = func(ctx context.Context) (exit guard.Exit, err error) {
		r.trial.Run(ctx, func() bool {
			exit, err = run(ctx)
			return err == nil && exit.Code == 0
		})
		return exit, err
	}
	r.node.Go(r.trial.Watch)
}

// requireTrial returns probes whose /readyz also fails unless this node's revision has passed.
func (r *runner) requireTrial(probes http.Handler) http.Handler {
	if r.trial == nil {
		return probes
	}
	return RequireInProbe(probes, "/readyz", r.trial.Err)
}

// tryMark is a life file as a [rollout.Mark]. The containers of a pod share the directory of those
// files, so the mark outlasts a restart of the container.
type tryMark struct {
	name string
	file *lifefile.File
}

func (m *tryMark) Set() {
	m.TakeOver()                        // that of a neighbour would be in the way
	m.file, _ = lifefile.Create(m.name) // without a file, the next process tries again at once
}

func (m *tryMark) Clear()         { m.file.Close() }
func (m *tryMark) TakeOver() bool { return lifefile.Discard(m.name) }
