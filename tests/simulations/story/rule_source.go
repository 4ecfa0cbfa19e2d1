package story

import (
	"slices"
	"strconv"

	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
)

// sourceIn returns the place and the command of a line in a version. Each version moves all lines
// to another file.
func (c Crontab) sourceIn(v Version, line Line) cronline.Source {
	i := slices.IndexFunc(c.Lines, func(l Line) bool { return l.ID == line.ID })
	return cronline.Source{File: "file-" + strconv.Itoa(int(v)), Line: int(v) + i, Command: line.commandIn(v)}
}

// checkSources requires that the jobs of the active version have its line numbers and commands.
func (c *crontabRule) checkSources(s Snapshot, active Version) {
	for _, line := range c.program.Crontab.Lines {
		status := s.Status(engine.JobID(crontabName, line.idIn(active)))
		got, want := cronline.OriginOf(status.Checkpoint).Source, c.program.Crontab.sourceIn(active, line)
		if status.Holder.Node != "" && got != want {
			c.failf(line.ID, s.At, "it is shown as %q, want %q", got.Describe(), want.Describe())
		}
	}
}
