package jobset

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"highlander"
	"highlander/internal/hooks"
)

// Copy summarizes a node's copy of a crontab, so that the status can show nodes whose copies
// differ. The node publishes it as its hint (see hooks.Hint), encoded as a URL query, to which
// later releases may add keys.
type Copy struct {
	Name string // the crontab's name; empty if it has none
	Jobs int
	Bad  bool // the file could not be reloaded; the other fields describe the last good file

	// Stale is true if the file is a single-file mount that still shows the old file, although the file has
	// been replaced on the host.
	Stale bool

	// Digest is a hash that is the same for copies with the same jobs, in any order. It is short so
	// that it reveals little about the commands, because everyone who can read the cluster sees it.
	// All releases must compute the same value.
	Digest string
}

// digestLen is the length of the hash in Copy.Digest, in bytes.
const digestLen = 3

// copyOf returns the Copy for the jobs of the crontab that has the given name, which may be empty.
func copyOf(name string, jobs []Job) Copy {
	lines := make([]string, len(jobs))
	for i, job := range jobs {
		lines[i] = job.ID + "\x00" + job.Definition
	}
	slices.Sort(lines)

	sum := sha256.New()
	for _, line := range lines {
		_, _ = fmt.Fprintf(sum, "%d:%s", len(line), line) // writing to a hash never fails
	}
	return Copy{Name: name, Jobs: len(jobs), Digest: fmt.Sprintf("%x", sum.Sum(nil)[:digestLen])}
}

// Hint encodes c as a node's hint. Crontabs without a name are not compared between nodes, so for
// them it returns "" unless the file is bad, is stale or has no jobs.
func (c Copy) Hint() hooks.Hint {
	if c.Name == "" && !c.Bad && !c.Stale && c.Jobs > 0 {
		return ""
	}
	values := url.Values{"crontab": {c.Name}, "jobs": {strconv.Itoa(c.Jobs)}, "digest": {c.Digest}}
	if c.Bad {
		values.Set("bad", "true")
	}
	if c.Stale {
		values.Set("stale", "true")
	}
	return hooks.Hint(values.Encode())
}

// CopyOn decodes the Copy in the hint of a cluster member. found is false if the hint has none.
func CopyOn(m highlander.Member) (_ Copy, found bool) {
	values, _ := url.ParseQuery(m.Hint) // ParseQuery returns the valid pairs even after an error
	jobs, err := strconv.Atoi(values.Get("jobs"))
	if err != nil || !values.Has("crontab") {
		return Copy{}, false
	}
	return Copy{Name: values.Get("crontab"), Jobs: jobs, Bad: values.Has("bad"), Stale: values.Has("stale"), Digest: values.Get("digest")}, true
}

// publishCopy publishes the summary of this node's crontab as its hint. The caller must hold s.mu.
func (s *Set) publishCopy() {
	c := copyOf(s.Name, s.jobs)
	// Publish only that the reload has failed, because the error's text may quote secrets from the
	// file.
	c.Bad = s.reloadErr != nil
	c.Stale = s.stale
	s.setHint(c.Hint())
}
