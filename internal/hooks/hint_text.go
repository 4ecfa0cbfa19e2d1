package hooks

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"highlander/internal/base/safeerr"
)

// The text of a hint is a URL query. Nodes of the last release read it too, so a key must keep its meaning. New
// keys are safe, because readers ignore the keys that they do not know.

// String returns the text of h.
func (h Hint) String() string { return h.AppendTo("") }

// AppendTo returns the text of another hint, followed by the text of h.
func (h Hint) AppendTo(text string) string {
	addIf := func(isSet bool, key string, value any) {
		if !isSet {
			return
		}
		if text != "" {
			text += "&"
		}
		text += key + "=" + url.QueryEscape(fmt.Sprint(value))
	}
	add := func(key string, value any) { addIf(true, key, value) }

	addIf(h.IsLone, "lone", 1) // release 0.11 recognizes it only at the start of the text
	addIf(h.HasTemporaryState, "state", "temporary")
	addIf(h.FolderHangs, "folder_hangs", true)
	addIf(!h.UpSince.IsZero(), "up", h.UpSince.UnixMilli())
	if w := h.Work; w != (Work{}) {
		add("work", w.Kind)
		add("for", w.IDSum)
	}
	if r := h.Revision; r != (Revision{}) {
		addIf(r.Died, "died", true)
		addIf(!r.FailedAt.IsZero(), "failed", r.FailedAt.Unix())
		addIf(r.HasFailed(), "failures", r.Failures)
		addIf(r.HasFailed(), "lasted", int(r.Lasted.Seconds()))
		add("of", r.IDSum)
		addIf(r.HasPassed(), "passed", r.PassedAt.Unix())
		addIf(!r.RetryAt.IsZero(), "retry", r.RetryAt.Unix())
		add("revision", r.Name)
	}
	if c := h.Crontab; c != nil {
		addIf(c.Bad, "bad", true)
		add("crontab", c.Name)
		add("digest", c.Digest)
		add("jobs", c.Jobs)
		addIf(c.Stale, "stale", true)
		addIf(c.Unread != "", "unread", safeerr.Line(c.Unread, maxPathLen))
		addIf(c.InCron != "", "in_cron", safeerr.Line(c.InCron, maxPathLen))
	}
	addIf(h.NotifyFails, "notify_fails", true)
	addIf(h.Program != "", "program", h.Program)
	addIf(len(h.Contested) > 0, "contested", strings.Join(h.Contested, " "))
	for _, group := range groupByError(h.FailedChecks) {
		add("ineligible", group)
	}
	if r := h.ServerReturns; r != (ServerReturns{}) {
		add("server_returned", fmt.Sprintf("%d-%d", r.First.UnixMilli(), r.Last.UnixMilli()))
	}
	if c := h.Hosts; c != (HostCount{}) {
		add("hosts", c.Heard)
		add("quorum", c.Quorum)
	}
	return text
}

// groupByError returns one text for each distinct error: the error, followed by its ids, one on each line.
func groupByError(failed []FailedCheck) (groups []string) {
	positions := map[string]int{} // in groups, by error
	for _, f := range failed {
		if _, found := positions[f.Error]; !found {
			positions[f.Error] = len(groups)
			groups = append(groups, f.Error)
		}
		groups[positions[f.Error]] += "\n" + f.ID
	}
	return groups
}

// ParseHint decodes highlander.Member.Hint. It skips what it cannot parse, because a long text may have been cut.
// If several parts have set the same field, as two crontabs on one node do, the first value of each key counts.
func ParseHint(text string) (h Hint) {
	values, _ := url.ParseQuery(text) // on an error, values still has the valid pairs
	number := func(key string) int64 { return parseNumber(values.Get(key)) }

	h.IsLone = values.Has("lone")
	h.HasTemporaryState = values.Get("state") == "temporary"
	h.FolderHangs = values.Has("folder_hangs")
	if values.Has("up") {
		h.UpSince = time.UnixMilli(number("up"))
	}
	h.Work = Work{Kind: values.Get("work"), IDSum: values.Get("for")}

	r := &h.Revision
	r.Name, r.IDSum = values.Get("revision"), values.Get("of")
	if values.Has("passed") {
		r.PassedAt = time.Unix(number("passed"), 0)
	}
	if r.Failures = int(number("failures")); r.HasFailed() {
		r.FailedAt, r.Died = time.Unix(number("failed"), 0), values.Has("died")
		r.Lasted = time.Duration(number("lasted")) * time.Second
	}
	if values.Has("retry") {
		r.RetryAt = time.Unix(number("retry"), 0)
	}

	if values.Has("crontab") {
		if jobs, err := strconv.Atoi(values.Get("jobs")); err == nil { // zero would claim that the crontab is empty
			h.Crontab = &CrontabCopy{Name: values.Get("crontab"), Jobs: jobs, Bad: values.Has("bad"), Digest: values.Get("digest")}
			h.Crontab.CopyFaults = CopyFaults{Stale: values.Has("stale"), Unread: values.Get("unread"), InCron: values.Get("in_cron")}
		}
	}
	h.NotifyFails = values.Has("notify_fails")
	h.Program = values.Get("program")
	if values.Has("contested") {
		h.Contested = strings.Fields(values.Get("contested"))
	}
	h.FailedChecks = failedChecksOf(values)
	if first, last, found := strings.Cut(values.Get("server_returned"), "-"); found {
		h.ServerReturns = ServerReturns{time.UnixMilli(parseNumber(first)), time.UnixMilli(parseNumber(last))}
	}
	h.Hosts = HostCount{Heard: int(number("hosts")), Quorum: int(number("quorum"))}
	return h
}

// FailedChecksIn decodes only [Hint.FailedChecks]. It is faster than [ParseHint], for a cluster that reads the
// hints of all its nodes.
func FailedChecksIn(text string) []FailedCheck {
	values, _ := url.ParseQuery(text) // on an error, values still has the valid pairs
	return failedChecksOf(values)
}

func failedChecksOf(values url.Values) (failed []FailedCheck) {
	for _, group := range values["ineligible"] {
		lines := strings.Split(group, "\n")
		for _, id := range lines[1:] {
			failed = append(failed, FailedCheck{ID: id, Error: lines[0]})
		}
	}
	return failed
}

// parseNumber returns zero if text is not a number.
func parseNumber(text string) int64 {
	if text == "" { // most keys are absent, and ParseInt would allocate an error for each
		return 0
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
