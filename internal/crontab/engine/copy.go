package engine

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"highlander/internal/hooks"
)

// digestLen is the length of the hash in hooks.CrontabCopy.Digest, in bytes.
const digestLen = 3

// copyOf summarizes the jobs of the crontab that has the given name, which may be empty.
func copyOf(name string, jobs []Job) hooks.CrontabCopy {
	lines := make([]string, len(jobs))
	for i, job := range jobs {
		lines[i] = job.ID + "\x00" + job.Definition
	}
	slices.Sort(lines)

	sum := sha256.New()
	for _, line := range lines {
		_, _ = fmt.Fprintf(sum, "%d:%s", len(line), line) // writing to a hash never fails
	}
	return hooks.CrontabCopy{Name: name, Jobs: len(jobs), Digest: fmt.Sprintf("%x", sum.Sum(nil)[:digestLen])}
}

// publishCopy publishes the summary of this node's crontab as its hint. The caller must hold s.mu.
func (s *Set) publishCopy() {
	c := copyOf(s.Name, s.jobs)
	// Publish only that the reload has failed, because the error's text may quote secrets from the
	// file.
	c.Bad = s.reloadErr != nil
	c.CopyFaults = s.faults

	// Crontabs without a name are not compared between nodes, so publish such a copy only if it has a problem.
	var part hooks.Hint
	if c.Name != "" || c.Bad || c.CopyFaults != (hooks.CopyFaults{}) || c.Jobs == 0 {
		part.Crontab = &c
	}
	s.setHint(part)
}
