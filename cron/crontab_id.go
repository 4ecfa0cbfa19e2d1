package cron

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// assignIDs gives each entry without an id one that does not depend on its place in the file: the
// name of its program and a digest of its command. The digest also covers the schedule if entries
// share a command, and the variables if they share that, too.
//
// Replicas of different releases must derive the same ids, or a job would run twice.
func (p *crontabParser) assignIDs() {
	entries := p.Entries
	alike := map[string]int{}
	for _, e := range entries {
		if e.ID == "" {
			for _, id := range candidateIDs(e) {
				alike[id]++
			}
		}
	}

	lines := map[string]int{}  // by id
	copies := map[string]int{} // of entries that are the same in every respect
	for i := range entries {
		e := &entries[i]
		if e.ID == "" {
			ids := candidateIDs(*e)
			if unique := slices.IndexFunc(ids, func(id string) bool { return alike[id] == 1 }); unique >= 0 {
				e.ID = ids[unique]
			} else {
				last := ids[len(ids)-1]
				copies[last]++
				e.ID = fmt.Sprintf("%s-%d", last, copies[last])
			}
		}

		if line, taken := lines[e.ID]; taken {
			p.fail(e.Line, fmt.Errorf("id %q: the job in line %d has it, too; each job needs its own", e.ID, line))
		}
		lines[e.ID] = e.Line
	}
}

// candidateIDs returns the ids that e may get, from the least specific one on.
//
// They cover the user column as if it were part of the command, so that they are the same however a
// host or a release reads the line. Only a name that is always a user gives way to the program's.
func candidateIDs(e Entry) []string {
	text := finalAmpersand.ReplaceAllString(e.Command, "$1")
	prefix := programName(text) + "-"
	if e.User != "" {
		text = e.User + " " + text
		if !slices.Contains(certainUsers, e.User) {
			prefix = programName(text) + "-"
		}
	}

	command := []string{strings.Join(strings.Fields(text), " "), e.Input}
	scheduled := slices.Concat(command, []string{e.Schedule, e.Getenv("CRON_TZ")})
	whole := slices.Concat(scheduled, []string{""}, slices.Sorted(slices.Values(e.Env)))
	return []string{prefix + digest(command...), prefix + digest(scheduled...), prefix + digest(whole...)}
}

var (
	finalAmpersand   = regexp.MustCompile(`^(.*[^\s\\&|<>])\s*&\s*$`)
	commandSeparator = regexp.MustCompile(`&&|\|\||;`)
	plainName        = regexp.MustCompile(`^\w[\w.-]{0,39}$`)
)

// programName returns the name of the program that a command is about, or "job".
func programName(command string) string {
	for _, part := range commandSeparator.Split(command, -1) {
		word, _ := cutWord(strings.TrimSpace(part))
		switch {
		case strings.Contains(word, "="): // what follows may be the rest of a quoted secret
			return "job"
		case slices.Contains([]string{"", "cd", "test", "[", ".", "source"}, word):
			continue
		}
		return cmp.Or(plainName.FindString(path.Base(strings.Trim(word, `"'`))), "job")
	}
	return "job"
}
