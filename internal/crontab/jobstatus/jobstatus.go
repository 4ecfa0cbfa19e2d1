// Package jobstatus decodes the status of a job for packages that already have a cluster's report.
package jobstatus

import (
	"context"
	"errors"

	"highlander"
	"highlander/cron"
)

// Decode returns the status of a job from its highlander.IDStatus.Checkpoint. The error matches
// [cron.ErrNotJob] if the checkpoint is empty or not a job's. Any other error means that the id is a
// job, but its state is damaged or has a newer format.
func Decode(checkpoint []byte) (cron.Status, error) {
	// Package cron keeps the stored format private, so ask a client whose cluster has only this id.
	// With a holder, the client does not decode the checkpoint a second time to look for a former id.
	id := highlander.IDStatus{ID: "job", Holder: highlander.Holder{Node: "node"}, Checkpoint: checkpoint}
	client := cron.Client{Inspect: func(context.Context) (highlander.Report, error) {
		return highlander.Report{IDs: []highlander.IDStatus{id}}, nil
	}}
	status, err := client.Status(context.Background(), id.ID)
	return status, errors.Unwrap(err) // without the made-up id
}
