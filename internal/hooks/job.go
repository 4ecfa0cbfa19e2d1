package hooks

import (
	"context"
	"errors"
	"time"
)

// Job is a child that does its work in runs, and is idle between them. It keeps its state in the
// checkpoint of its id, so the LeaseInfo in its context has a second checkpoint for the runs.
type Job interface {
	// Serve serves the job during one lease, under the contract of highlander.Service.
	Serve(ctx context.Context, control Control) error

	// DrainTime returns how much longer than ChildSpec.Shutdown a planned stop may take. It may be
	// called concurrently with Serve.
	DrainTime() time.Duration

	// OldestCall returns the oldest call of a program's function that has not returned, if there is one. It may be
	// called concurrently with Serve.
	OldestCall() (_ Call, found bool)
}

// Leader is a [Job] that serves other jobs: see [AsFollower].
type Leader interface {
	// ForgetFollowers has the cluster forget those jobs, after it has forgotten the leader's own id. It returns when
	// that is done, or ctx ends.
	ForgetFollowers(ctx context.Context)
}

// Call is a call of the function of a [Job].
type Call struct {
	Tick   time.Time
	ToldAt time.Time // when its context ended; zero until then
}

// JobService is a [Job] as a ChildSpec.Service. The singleton unwraps it, and calls Job.Serve.
type JobService struct{ Job Job }

// Serve always fails, since only a singleton can provide the job's [Control].
func (JobService) Serve(context.Context) error {
	return errors.New("a job must be the direct child of a singleton")
}

type followerKey struct{}

// AsFollower returns a context for serving a job whose lease only follows the lease of its crontab or set. ctx is the
// context of that singleton's child. The job's singleton then logs its routine steps at level debug.
func AsFollower(ctx context.Context) context.Context {
	return context.WithValue(ctx, followerKey{}, true)
}

// IsFollower reports whether ctx comes from [AsFollower].
func IsFollower(ctx context.Context) bool { return ctx.Value(followerKey{}) != nil }

// Control is what a singleton gives a Job beyond the LeaseInfo.
type Control struct {
	State Checkpointer // the checkpoint of the id
	Lease

	// CheckEligibility returns an [IneligibleError] if this node must not start a run. Calls must
	// not overlap, nor outlast the Job.
	CheckEligibility func(context.Context) error

	// EligibilityInterval is the time between two checks of an ineligible node. It is zero if there is no check.
	EligibilityInterval time.Duration

	// SetNextStart says when another holder would start a run, given the saved state. From then on, a [Call] that
	// has outlasted its lease ends the singleton with highlander.ErrOverrun. If a job never calls
	// SetNextStart, the singleton waits for its runs.
	SetNextStart func(time.Time)

	// Shutdown is how long a [Call] may take to return.
	Shutdown time.Duration

	// SetHung shows in the status and the probes that a run does not return. nil says that none hangs.
	SetHung func(error)

	// Exit ends the process because a run hangs. It is nil without highlander.WithExitOnOverrun.
	Exit func()

	// ReportRun shows the result of a run in the status of the id. Call it once the result is saved.
	ReportRun func(RunEnd)

	// InheritFailures continues a series that the job had under another id. It raises no alarm.
	InheritFailures func(FailedRuns)
}

// Checkpointer has the methods Save and Load of a highlander.Lease.
type Checkpointer interface {
	Save(ctx context.Context, data []byte) error
	Load(ctx context.Context) ([]byte, error)
}

// IneligibleError is a failed eligibility check. When a Job returns it, the singleton releases the
// lease and stays out of the queue until the check passes.
type IneligibleError struct{ Err error }

func (e IneligibleError) Error() string { return e.Err.Error() }
func (e IneligibleError) Unwrap() error { return e.Err }

// AsideError is the error of an eligibility check that leaves the id to other nodes by design. The
// singleton neither logs it as a failure, nor publishes it.
type AsideError struct{ Err error }

func (e AsideError) Error() string { return e.Err.Error() }
func (e AsideError) Unwrap() error { return e.Err }

// HandOverError is the error of a Job whose runs keep failing on this node. The singleton releases
// the lease to another node, without a restart or a back-off.
type HandOverError struct {
	Err       error
	GoLastFor time.Duration // how long other nodes need to show that they do better
}

func (e HandOverError) Error() string { return e.Err.Error() }
func (e HandOverError) Unwrap() error { return e.Err }
