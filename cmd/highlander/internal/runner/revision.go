package runner

import (
	"context"
	"fmt"
	"net/http"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/httpserver"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/revision"
)

// startTrial has the command and its checks decide whether this node's revision passes. Without
// --revision it does nothing.
func (r *runner) startTrial(joined highlander.Cluster, service *commandService, checks *node.Checks) error {
	if r.cfg.Revision == "" {
		return nil
	}
	cluster, ok := joined.(revision.Cluster)
	if !ok {
		return fmt.Errorf("--revision: the cluster (%T) does not support it", joined)
	}

	r.trial = revision.New(cluster, r.cfg.ID, r.cfg.Revision, r.log)
	checks.ReportTo(r.trial)
	run := service.run
	service.run = func(ctx context.Context) (exit guard.Exit, err error) {
		r.trial.Run(ctx, func() { exit, err = run(ctx) })
		return exit, err
	}
	r.node.Go(r.trial.Watch)
	return nil
}

// requireTrial returns probes whose /readyz also fails until this node's revision has passed.
func (r *runner) requireTrial(probes http.Handler) http.Handler {
	if r.trial == nil {
		return probes
	}
	return httpserver.Require(probes, "/readyz", r.trial.Err)
}
