package cron

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// annotations are what comments say about the job below them.
type annotations struct {
	id        string
	idWarning string
	flags     []string
	flagsLine int
}

var (
	idComment = regexp.MustCompile(`^(?i:id)\s*:(.*)$`)

	// flagsComment does not match prose. It matches the dashes that word processors make of "--", so
	// that they are reported.
	flagsComment = regexp.MustCompile(`^(?i:highlander)[\s\x{a0}]*:[\s\x{a0}]*((?:--?|[–—])[A-Za-z].*?)(?:\s#.*)?$`)

	// almostFlags matches a comment that lacks the colon or the dashes.
	almostFlags = regexp.MustCompile(`^(?i:highlander)(?:\s+--|\s*:\s*)(?:overlap|timeout|max-late|retries|rerun|raw-output)\b`)
)

func (p *crontabParser) parseComment(text string) error {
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

// skipDisabledJob drops the annotations of a job that is commented out.
func (p *crontabParser) skipDisabledJob(comment string) {
	if startsWithClassicSchedule(comment) {
		p.next = annotations{}
		return
	}
	if _, _, err := cutJob(comment); err != nil {
		return
	}

	// Release 0.2 takes this line for prose and gives the id to the next job. Ids must not change.
	p.next.flags = nil
	if p.next.id != "" {
		p.next.idWarning = fmt.Sprintf("this job has the id %q from above line %d; if that id belongs to the job that is commented out there, remove it", p.next.id, p.line)
	}
}

// classicField matches a field without the extensions ?, L, W, # and 0/15.
var classicField = func() *regexp.Regexp {
	values := []string{`\d+`}
	for _, name := range slices.Concat(monthField.names, weekdayField.names) {
		values = append(values, name, name[:3])
	}
	value := "(" + strings.Join(values, "|") + ")"
	item := fmt.Sprintf(`(%[1]s|(\*|%[1]s-%[1]s)(/\d+)?)`, value)
	return regexp.MustCompile(fmt.Sprintf(`^(?i:%[1]s(,%[1]s)*)$`, item))
}()

// startsWithClassicSchedule reports whether text begins with a schedule that release 0.2 accepts.
func startsWithClassicSchedule(text string) bool {
	words, _ := cutWords(text, min(countFields(text), 5))
	schedule, err := parseWords(words, time.UTC)
	if err != nil || cronline.KindOf(schedule).RunsAtTakeOver {
		return false
	}
	return len(words) < 5 || !slices.ContainsFunc(words, func(word string) bool { return !classicField.MatchString(word) })
}
