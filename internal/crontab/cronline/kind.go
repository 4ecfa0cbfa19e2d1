package cronline

// Kind describes how jobs with a special form of schedule, such as @reboot, differ from
// jobs with ticks, which have the zero Kind. cron.Parse determines the Kind. Other
// code reads the field that concerns it, and never examines the text of a schedule.
type Kind struct {
	// RunsAtTakeOver is true if the job has no ticks. Instead, each new holder starts one run.
	RunsAtTakeOver bool

	// OpenEnded is true if a run may continue until it is told to stop, as a daemon does (@reboot).
	// So such a run does not keep placement from moving the job, and needs no slot in the crontab's
	// queue. The run does not count as failed if it is stopped because its holder stops, or because
	// the job is removed from the crontab.
	OpenEnded bool
}

// KindOf returns the Kind of a cron.Schedule. It returns the zero Kind for a custom or nil
// schedule.
func KindOf(schedule any) Kind {
	if s, ok := schedule.(interface{ Kind() Kind }); ok {
		return s.Kind()
	}
	return Kind{}
}
