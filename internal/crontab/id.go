package crontab

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"highlander/internal/crontab/cronline"
)

// assignIDs derives an id for each entry that has no id comment. The id does not depend on the
// entry's position, or on its file: it is the name of the program and a hash of the command. If several
// entries have the same command, the hash also covers the schedule, and if they have the same
// schedule too, it also covers the variables. Entries that are identical in all of these are
// numbered in the order of the file.
//
// All releases must derive the same ids, because a job that had two ids would run twice.
func assignIDs(files []*parser) {
	type place struct {
		*Entry
		file *parser
	}
	var entries []place
	alike := map[string]int{}
	for _, file := range files {
		for i, e := range file.Entries {
			entries = append(entries, place{&file.Entries[i], file})
			if e.ID == "" {
				for _, id := range candidateIDs(e) {
					alike[id]++
				}
			}
		}
	}

	owners := map[string]place{} // by id
	copies := map[string]int{}   // counts identical entries, to number their ids
	for _, e := range entries {
		if e.ID == "" {
			ids := candidateIDs(*e.Entry)
			if unique := slices.IndexFunc(ids, func(id string) bool { return alike[id] == 1 }); unique >= 0 {
				e.ID = ids[unique]
			} else {
				last := ids[len(ids)-1]
				copies[last]++
				e.ID = fmt.Sprintf("%s-%d", last, copies[last])
			}
		}

		if owner, taken := owners[e.ID]; taken {
			where := fmt.Sprintf("line %d", owner.Line)
			if owner.file != e.file {
				where += " of " + path.Base(owner.file.path)
			}
			e.file.fail(e.Line, fmt.Errorf("id %q: the job in %s has it, too; each job needs its own", e.ID, where))
		}
		owners[e.ID] = e
	}
}

// candidateIDs returns the three ids that e can get, from the least to the most specific.
//
// The hashes include the user column as if it were part of the command, so that the ids are the
// same whether or not a host or a release recognizes that column. For the same reason, the id
// begins with the user's name, as if that were the program. Only for a user in certainUsers does it
// begin with the real program's name.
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
	return []string{prefix + cronline.Digest(command...), prefix + cronline.Digest(scheduled...), prefix + cronline.Digest(whole...)}
}

var (
	finalAmpersand   = regexp.MustCompile(`^(.*[^\s\\&|<>])\s*&\s*$`)
	commandSeparator = regexp.MustCompile(`&&|\|\||;`)
	plainName        = regexp.MustCompile(`^\w[\w.-]{0,39}$`)
)

// programName returns the name of the main program of a shell command, skipping preliminaries such
// as cd and test. It returns "job" if it finds no suitable name.
func programName(command string) string {
	for _, part := range commandSeparator.Split(command, -1) {
		word, _ := cutWord(strings.TrimSpace(part))
		switch {
		// After an assignment such as PASSWORD="a b", the next word may be part of the quoted
		// value, which must not get into an id.
		case strings.Contains(word, "="):
			return "job"
		case slices.Contains([]string{"", "cd", "test", "[", ".", "source"}, word):
			continue
		}
		return cmp.Or(plainName.FindString(path.Base(strings.Trim(word, `"'`))), "job")
	}
	return "job"
}
