package crontab

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// annotations are the settings that "# id:" and "# highlander:" comments make for the next job in
// the file.
type annotations struct {
	id        string
	idWarning string
	flags     []string
	flagsLine int
}

var (
	idComment = regexp.MustCompile(`^(?i:id)\s*:(.*)$`)

	// flagsComment matches a comment such as "# highlander: --overlap". It requires a dash, so that
	// it does not match prose. It also accepts the long dashes into which word processors turn
	// "--", so that such a flag causes an error instead of being ignored.
	flagsComment = regexp.MustCompile(`^(?i:highlander)[\s\x{a0}]*:[\s\x{a0}]*((?:--?|[–—])[A-Za-z].*?)(?:\s#.*)?$`)

	// almostFlags matches a comment that is probably meant to set flags, but lacks the colon or the
	// dashes.
	almostFlags = regexp.MustCompile(`^(?i:highlander)(?:\s+--|\s*:\s*)(?:overlap|timeout|max-late|retries|rerun|raw-output)\b`)
)

func (p *parser) parseComment(text string) error {
	if m := idComment.FindStringSubmatch(text); m != nil {
		id, err := unquote(strings.TrimSpace(m[1]))
		if err = cmp.Or(err, highlander.ValidateID(id)); err != nil {
			return fmt.Errorf("id comment: %w", err)
		}
		p.next.id, p.next.idWarning = id, ""
		return nil
	}

	if m := flagsComment.FindStringSubmatch(text); m != nil {
		p.next.flags = append(p.next.flags, strings.Fields(m[1])...)
		p.next.flagsLine = p.line
		return nil
	}
	if almostFlags.MatchString(text) {
		p.warn(p.line, `this comment sets no flags; write them as in "# highlander: --overlap --timeout 10m"`)
	}
	p.skipDisabledJob(text)
	return nil
}

// skipDisabledJob handles a comment that is a job which has been commented out. The "# id:" and "#
// highlander:" comments above it were meant for that job, so skipDisabledJob discards their
// settings, which would otherwise apply to the next job.
func (p *parser) skipDisabledJob(comment string) {
	if startsWithClassicSchedule(comment) {
		p.next = annotations{}
		return
	}
	if _, _, err := cutJob(comment); err != nil {
		return
	}

	// The commented-out job uses an extension of the schedule, or @reboot. The id from the "# id:"
	// comment above such a job goes to the next job, whose state is stored under that id. So keep the
	// id, and only warn.
	p.next.flags = nil
	if p.next.id != "" {
		p.next.idWarning = fmt.Sprintf("this job has the id %q from above line %d; if that id belongs to the job that is commented out there, remove it", p.next.id, p.line)
	}
}

// classicField matches a field of a schedule that uses none of the extensions ?, L, W, # and 0/15.
var classicField = func() *regexp.Regexp {
	values := []string{`\d+`}
	for name := range strings.FieldsSeq(`january february march april may june july august september october november december
		sunday monday tuesday wednesday thursday friday saturday`) {
		values = append(values, name, name[:3])
	}
	value := "(" + strings.Join(values, "|") + ")"
	item := fmt.Sprintf(`(%[1]s|(\*|%[1]s-%[1]s)(/\d+)?)`, value)
	return regexp.MustCompile(fmt.Sprintf(`^(?i:%[1]s(,%[1]s)*)$`, item))
}()

// startsWithClassicSchedule reports whether text begins with five classic fields, or with a
// macro other than @reboot.
func startsWithClassicSchedule(text string) bool {
	words, _ := cutWords(text, min(countFields(text), 5))
	schedule, err := parseSchedule(words)
	if err != nil || cronline.KindOf(schedule).RunsAtTakeOver {
		return false
	}
	return len(words) < 5 || !slices.ContainsFunc(words, func(word string) bool { return !classicField.MatchString(word) })
}
