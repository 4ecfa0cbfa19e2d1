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

// Copy is what a node tells the cluster about its copy of a crontab. It travels as the node's hint,
// in the form of a URL query, to which later releases may add keys.
type Copy struct {
	Name string // of the crontab; empty if it has none
	Jobs int
	Bad  bool // the file cannot be loaded; the other fields describe the last one that could

	// Digest is the same for copies with the same jobs, in any order. It is short, because whoever
	// can read the cluster sees it. Releases that share a cluster must compute the same one.
	Digest string
}

// digestLen is the length of the sum in Copy.Digest, in bytes.
const digestLen = 3

// copyOf describes the jobs of the set with a name, which may be empty.
func copyOf(name string, jobs []Job) Copy {
	lines := make([]string, len(jobs))
	for i, job := range jobs {
		lines[i] = job.ID + "\x00" + job.Definition
	}
	slices.Sort(lines)

	sum := sha256.New()
	for _, line := range lines {
		_, _ = fmt.Fprintf(sum, "%d:%s", len(line), line) // a hash does not fail
	}
	return Copy{Name: name, Jobs: len(jobs), Digest: fmt.Sprintf("%x", sum.Sum(nil)[:digestLen])}
}

// Hint returns the hint of a node that has this copy. Crontabs without a name are not compared, so
// such a copy has a hint only if it is bad or empty.
func (c Copy) Hint() hooks.Hint {
	if c.Name == "" && !c.Bad && c.Jobs > 0 {
		return ""
	}
	values := url.Values{"crontab": {c.Name}, "jobs": {strconv.Itoa(c.Jobs)}, "digest": {c.Digest}}
	if c.Bad {
		values.Set("bad", "true")
	}
	return hooks.Hint(values.Encode())
}

// CopyOn returns the copy of a crontab that a member of a report has, if it tells of one.
func CopyOn(m highlander.Member) (_ Copy, found bool) {
	values, _ := url.ParseQuery(m.Hint) // it skips what it cannot parse
	jobs, err := strconv.Atoi(values.Get("jobs"))
	if err != nil || !values.Has("crontab") {
		return Copy{}, false
	}
	return Copy{Name: values.Get("crontab"), Jobs: jobs, Bad: values.Has("bad"), Digest: values.Get("digest")}, true
}

// publishCopy tells the cluster which copy this node has. The caller holds s.mu.
func (s *Set) publishCopy() {
	c := copyOf(s.Name, s.jobs)
	c.Bad = s.reloadErr != nil // the error itself may quote the file
	s.Hint.SetHint(c.Hint())
}
