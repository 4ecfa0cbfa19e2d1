package cron

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Parse reads a schedule in one of these forms. A nil zone means UTC.
//
//   - Five fields, as in cron: minute, hour, day of month, month and day of week. The day fields
//     also accept L, LW, L-2, 15W, 5L and 1#2.
//   - Seven fields, as in supercronic: the second, those five, and the year.
//   - @hourly, @daily, @midnight, @weekly, @monthly, @yearly or @annually.
//   - "@every 90s", whose ticks are the multiples of that interval since the Unix epoch.
//   - @reboot, which has no ticks: such a job runs whenever a node takes it over.
//
// The error is one line of text that names the bad field, its value and what to write instead.
func Parse(text string, zone *time.Location) (Schedule, error) {
	s, err := parseWords(strings.Fields(text), cmp.Or(zone, time.UTC))
	if err != nil {
		return nil, fmt.Errorf("schedule %.80q: %w", text, err)
	}
	return s, nil
}

const fiveFields = "five fields are required: minute, hour, day of month, month and day of week"

var errSixFields = errors.New("it has 6 fields, and tools disagree on whether the sixth field is for seconds or years; " +
	"write five (minute, hour, day of month, month, day of week), or seven, with the second first and the year last")

func parseWords(words []string, zone *time.Location) (Schedule, error) {
	switch {
	case len(words) == 0:
		return nil, errors.New("it is empty; " + fiveFields)
	case strings.HasPrefix(words[0], "@"):
		return parseMacro(words, zone)
	case strings.HasPrefix(words[0], "CRON_TZ="), strings.HasPrefix(words[0], "TZ="):
		return nil, errors.New("the time zone is not part of a schedule; give it separately")
	case len(words) == 6:
		return nil, errSixFields
	case len(words) != 5 && len(words) != 7:
		return nil, fmt.Errorf("%s, as in \"30 2 * * *\"; it has %d", fiveFields, len(words))
	}
	return parseCalendar(words, zone)
}

var macros = map[string]string{
	"@hourly":   "0 * * * *",
	"@daily":    "0 0 * * *",
	"@midnight": "0 0 * * *",
	"@weekly":   "0 0 * * 0",
	"@monthly":  "0 0 1 * *",
	"@yearly":   "0 0 1 1 *",
	"@annually": "0 0 1 1 *",
}

func parseMacro(words []string, zone *time.Location) (Schedule, error) {
	name := strings.ToLower(words[0])
	switch {
	case name == "@every":
		return parseInterval(strings.Join(words[1:], " "), zone)
	case name == "@reboot" && len(words) == 1:
		return reboot{}, nil
	case name == "@reboot":
		return nil, errors.New("nothing may follow @reboot")
	case macros[name] == "":
		return nil, fmt.Errorf("%.40q is unknown; @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually, @reboot and @every are allowed", words[0])
	case len(words) > 1:
		return nil, fmt.Errorf("nothing may follow %s; for another time, write five fields such as %q", name, macros[name])
	}
	return parseCalendar(strings.Fields(macros[name]), zone)
}

func parseInterval(text string, zone *time.Location) (Schedule, error) {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("interval %.40q: a duration such as 90s, 15m or 24h is required", text)
	case d < time.Second || d%time.Second != 0:
		return nil, fmt.Errorf("interval %.40q: whole seconds are required, 1s at least", text)
	}
	return interval{seconds: int64(d / time.Second), zone: zone}, nil
}

// field describes one field of a schedule.
type field struct {
	name      string
	low, high int
	names     []string // the names of the values, beginning with low; nil if they have none
}

var (
	secondField = field{name: "second", low: 0, high: 59}
	minuteField = field{name: "minute", low: 0, high: 59}
	hourField   = field{name: "hour", low: 0, high: 23}
	dayField    = field{name: "day of month", low: 1, high: 31}
	monthField  = field{name: "month", low: 1, high: 12, names: strings.Fields(
		"january february march april may june july august september october november december")}
	weekdayField = field{name: "day of week", low: 0, high: 7, names: strings.Fields(
		"sunday monday tuesday wednesday thursday friday saturday")}
	yearField = field{name: "year", low: 1970, high: 2099}
)

// parseCalendar parses a schedule of five or seven fields.
func parseCalendar(words []string, zone *time.Location) (Schedule, error) {
	if len(words) == 5 {
		words = slices.Concat([]string{"0"}, words, []string{"*"})
	}
	second, minute, hour, day, month, weekday, year := words[0], words[1], words[2], words[3], words[4], words[5], words[6]

	c := &calendar{
		fixedTime: !isWildcard(minute) && !isOpenStep(minute) && !isWildcard(hour) && !isOpenStep(hour),
		bothDays:  isWildcard(day) || isWildcard(weekday),
		zone:      zone,
	}
	err := cmp.Or(
		secondField.parseList(second, secondField.addTo(&c.seconds)),
		minuteField.parseList(minute, minuteField.addTo(&c.minutes)),
		hourField.parseList(hour, hourField.addTo(&c.hours)),
		dayField.parseList(day, c.days.parseItem),
		monthField.parseList(month, monthField.addTo(&c.months)),
		weekdayField.parseList(weekday, c.weekdays.parseItem),
		yearField.parseList(year, c.parseYear),
	)
	switch {
	case err != nil:
		return nil, err
	case c.hasDate():
		return c, nil
	case c.years != nil:
		return nil, fmt.Errorf("year %.40q: it has no such date, so the job would never run; write another day, month or year", year)
	case !isWildcard(weekday):
		return nil, fmt.Errorf("day of week %.40q: it never falls on day of month %.40q, so the job would never run", weekday, day)
	}
	return nil, fmt.Errorf("day of month %.40q: month %.40q has no such day, so the job would never run; write an earlier day or another month", day, month)
}

func isWildcard(word string) bool { return word[0] == '*' || word[0] == '?' }

// isOpenStep reports whether word has a step but no range or list, such as 0/15, which is another
// way to write */15.
func isOpenStep(word string) bool {
	return strings.Contains(word, "/") && !strings.ContainsAny(word, "-,")
}

// hasDate reports whether the schedule has any tick at all, unlike "0 0 30 2 *" (30 February).
func (c *calendar) hasDate() bool {
	first := time.Date(yearField.low, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	return c.nextOnClock(first, endOfYears) < endOfYears
}

func (c *calendar) parseYear(item string) error {
	years, err := yearField.parseItem(item)
	if item != "*" && item != "?" { // a wildcard leaves c.years nil, so that years after 2099 match too
		c.years = append(c.years, years...)
	}
	return err
}

// parseList calls parseItem for each item of a comma-separated list, and adds the field's name to
// an error.
func (f field) parseList(text string, parseItem func(item string) error) error {
	for item := range strings.SplitSeq(text, ",") {
		if err := parseItem(item); err != nil {
			return fmt.Errorf("%s %.40q: %w", f.name, text, err)
		}
	}
	return nil
}

// addTo returns a function that parses one item of a list and adds its values to s.
func (f field) addTo(s *set) func(item string) error {
	return func(item string) error {
		values, err := f.parseItem(item)
		s.add(values...)
		return err
	}
}

// parseItem parses a value or a range with an optional step, such as 5, 1-5 or */15, and returns
// the values that it matches.
func (f field) parseItem(item string) (values []int, err error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	low, high, err := f.parseRange(span)
	if err != nil {
		return nil, err
	}

	step := 1
	if hasStep {
		var ok bool
		if step, ok = parseNumber(stepText); !ok || step == 0 {
			return nil, errors.New("the step after / must be a number above 0")
		}
		if isOpenStep(item) {
			high = f.high
			// For the day of the week, a step without a range stops at Saturday (6). Otherwise
			// Mon/2 would include 7, which is Sunday.
			if f.name == weekdayField.name {
				low, high = low%7, 6
			}
		}
	}
	if low > high {
		return nil, errors.New("a range must not run backwards; write " + f.splitRange(low, high, step))
	}

	values = make([]int, 0, (high-low)/step+1)
	for value := low; value <= high; value += step {
		values = append(values, value)
	}
	return values, nil
}

// splitRange rewrites a range that wraps around, such as 22-6/2, as a list of ordinary ranges with
// the same values.
func (f field) splitRange(low, high, step int) string {
	if step == 1 {
		return fmt.Sprintf("%d-%d,%d-%d", low, f.high, f.low, high)
	}
	period := f.high - f.low + 1
	if f.name == weekdayField.name { // Sunday is both 0 and 7
		period = 7
	}
	list := fmt.Sprintf("%d-%d/%d", low, f.high, step)
	if next := f.low + (step-(f.low+period-low)%step)%step; next <= high {
		list += fmt.Sprintf(",%d-%d/%d", next, high, step)
	}
	return list
}

func (f field) parseRange(text string) (low, high int, err error) {
	if text == "*" || text == "?" {
		return f.low, f.high, nil
	}
	first, last, isRange := strings.Cut(text, "-")
	if low, err = f.parseValue(first); err != nil || !isRange {
		return low, low, err
	}
	if high, err = f.parseValue(last); err != nil {
		return 0, 0, err
	}

	if f.name == weekdayField.name && high == 0 && low > 0 { // Sunday at the end of a range, as in Mon-Sun, is day 7
		high = 7
	}
	return low, high, nil
}

func (f field) parseValue(text string) (int, error) {
	if value, ok := parseNumber(text); ok && f.low <= value && value <= f.high {
		return value, nil
	}
	for i, name := range f.names {
		if strings.EqualFold(text, name[:3]) || strings.EqualFold(text, name) {
			return f.low + i, nil
		}
	}

	allowed := fmt.Sprintf("%d to %d", f.low, f.high)
	if f.names != nil {
		allowed += fmt.Sprintf(" and %s to %s", f.names[0][:3], f.names[len(f.names)-1][:3])
	}
	switch {
	case text == "":
		return 0, fmt.Errorf("a value is missing; %s are allowed, in lists and ranges without spaces", allowed)
	case strings.Contains(text, "~"), text == "H", strings.HasPrefix(text, "H("):
		return 0, fmt.Errorf("random values (~ and H) are not supported, as all nodes must agree on the ticks; %s are allowed", allowed)
	}
	return 0, fmt.Errorf("%s are allowed", allowed)
}

// parseNumber reads decimal digits without a sign.
func parseNumber(text string) (int, bool) {
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), err == nil
}
