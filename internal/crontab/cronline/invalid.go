package cronline

import (
	"fmt"
	"strings"
	"time"

	"highlander"
)

// InvalidSchedule stands in for the schedule of a set's job that is invalid. It has no ticks.
type InvalidSchedule struct{}

// Next implements cron.Schedule.
func (InvalidSchedule) Next(time.Time) time.Time { return time.Time{} }

// String returns the stored text of the schedule, which must not change.
func (InvalidSchedule) String() string { return "(invalid)" }

const invalidPrefix = "the job is invalid: "

// InvalidError returns the [Spec.Invalid] of a job with the given fault.
func InvalidError(fault error) error { return fmt.Errorf("%s%w", invalidPrefix, fault) }

// IsInvalid reports whether an id is held as an invalid job of a set. Such a holder answers no request.
func IsInvalid(id highlander.IDStatus) bool {
	f := id.Failure
	return f != nil && f.Stuck && f.Node == id.Holder.Node && strings.HasPrefix(f.Error, invalidPrefix)
}
