package cronline

// Kind is how the jobs with a certain form of schedule differ from those with five or seven fields,
// which have the zero value. cron.Parse decides it. Other code reads the field that concerns it,
// and never looks at the text of a schedule.
type Kind struct {
	// IgnoresZone is true if the time zone has no effect on when the job runs.
	IgnoresZone bool

	// RunsAtTakeOver is true if the job has no ticks. Instead, each new holder starts one run.
	RunsAtTakeOver bool

	// OpenEnded is true if a run may go on until it is told to stop, as a daemon does. Nothing waits
	// for such a run to end by itself, and it has not failed if it is stopped with its holder or with
	// its line.
	OpenEnded bool
}

// KindOf returns the kind of a cron.Schedule. A custom or nil schedule has the zero value.
func KindOf(schedule any) Kind {
	if s, ok := schedule.(interface{ Kind() Kind }); ok {
		return s.Kind()
	}
	return Kind{}
}
