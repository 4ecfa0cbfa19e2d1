package cron

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Parse reads a schedule as cron does: five fields (minute, hour, day of month, month, day of
// week), or one of @hourly, @daily, @midnight, @weekly, @monthly, @yearly and @annually.
// "@every 90s" has its ticks at the multiples of that interval since the Unix epoch. A nil zone
// means UTC.
//
// The error is one line with the field, its value and what to write instead.
func Parse(text string, zone *time.Location) (Schedule, error) {
	s, err := parseWords(strings.Fields(text), cmp.Or(zone, time.UTC))
	if err != nil {
		return nil, fmt.Errorf("schedule %.80q: %w", text, err)
	}
	return s, nil
}

const fiveFields = "five fields are required: minute, hour, day of month, month and day of week"

func parseWords(words []string, zone *time.Location) (Schedule, error) {
	switch {
	case len(words) == 0:
		return nil, errors.New("it is empty; " + fiveFields)
	case strings.HasPrefix(words[0], "@"):
		return parseMacro(words, zone)
	case strings.HasPrefix(words[0], "CRON_TZ="), strings.HasPrefix(words[0], "TZ="):
		return nil, errors.New("the time zone is not part of a schedule; give it separately")
	case len(words) == 6 || len(words) == 7:
		return nil, fmt.Errorf("it has %d fields; %s; leave out seconds and years, or write an interval such as @every 30s", len(words), fiveFields)
	case len(words) != 5:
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
	case name == "@reboot":
		return nil, errors.New("@reboot has no meaning in a cluster; to run a program on one node from the start, use highlander run or highlander.Wrap")
	case macros[name] == "":
		return nil, fmt.Errorf("%.40q is unknown; @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually and @every are allowed", words[0])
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

// field describes one of the five fields.
type field struct {
	name      string
	low, high int
	names     []string // of the values from low on
}

var (
	minuteField = field{name: "minute", low: 0, high: 59}
	hourField   = field{name: "hour", low: 0, high: 23}
	dayField    = field{name: "day of month", low: 1, high: 31}
	monthField  = field{name: "month", low: 1, high: 12, names: strings.Fields(
		"january february march april may june july august september october november december")}
	weekdayField = field{name: "day of week", low: 0, high: 7, names: strings.Fields(
		"sunday monday tuesday wednesday thursday friday saturday")}
)

func parseCalendar(words []string, zone *time.Location) (Schedule, error) {
	var sets [5]set
	for i, f := range []field{minuteField, hourField, dayField, monthField, weekdayField} {
		var err error
		if sets[i], err = f.parse(words[i]); err != nil {
			return nil, fmt.Errorf("%s %.40q: %w", f.name, words[i], err)
		}
	}

	isWildcard := func(i int) bool { return words[i][0] == '*' }
	c := &calendar{
		minutes:   sets[0],
		hours:     sets[1],
		days:      sets[2],
		months:    sets[3],
		weekdays:  sets[4] | sets[4]>>7, // 7 is Sunday, too
		fixedTime: !isWildcard(0) && !isWildcard(1),
		bothDays:  isWildcard(2) || isWildcard(4),
		zone:      zone,
	}
	if c.bothDays && !c.hasDate() {
		return nil, fmt.Errorf("day of month %.40q: month %.40q has no such day, so the job would never run; write an earlier day or another month", words[2], words[3])
	}
	return c, nil
}

// hasDate reports whether one of the months has one of the days, at least in a leap year.
func (c *calendar) hasDate() bool {
	for month := time.January; month <= time.December; month++ {
		lastDay := time.Date(2000, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
		if c.months.has(int(month)) && c.days.from(1) <= lastDay {
			return true
		}
	}
	return false
}

// parse reads a list of values and ranges.
func (f field) parse(text string) (set, error) {
	var values set
	for item := range strings.SplitSeq(text, ",") {
		span, stepText, hasStep := strings.Cut(item, "/")
		low, high, err := f.parseRange(span)
		if err != nil {
			return 0, err
		}

		step := 1
		if hasStep {
			var ok bool
			if step, ok = parseNumber(stepText); !ok || step == 0 {
				return 0, errors.New("the step after / must be a number above 0")
			}
			if span != "*" && !strings.Contains(span, "-") {
				return 0, fmt.Errorf("a step needs a range; write %d-%d/%d", low, f.high, step)
			}
		}
		for value := low; value <= high; value += step {
			values |= 1 << value
		}
	}
	return values, nil
}

func (f field) parseRange(text string) (low, high int, err error) {
	if text == "*" {
		return f.low, f.high, nil
	}
	first, last, isRange := strings.Cut(text, "-")
	if low, err = f.parseValue(first); err != nil || !isRange {
		return low, low, err
	}
	if high, err = f.parseValue(last); err != nil {
		return 0, 0, err
	}

	if f.name == weekdayField.name && high == 0 && low > 0 { // as in Mon-Sun
		high = 7
	}
	if low > high {
		return 0, 0, fmt.Errorf("a range must not run backwards; write %d-%d,%d-%d", low, f.high, f.low, high)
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
	case text == "?":
		return 0, errors.New("? is not part of cron; write *")
	case strings.ContainsAny(text, "#~"), strings.ContainsAny(text, "LWH") && strings.Trim(text, "LWH0123456789") == "":
		return 0, fmt.Errorf("the extensions L, W, H, # and ~ are not supported; %s are allowed", allowed)
	}
	return 0, fmt.Errorf("%s are allowed", allowed)
}

// parseNumber reads decimal digits without a sign.
func parseNumber(text string) (int, bool) {
	n, err := strconv.ParseUint(text, 10, 16)
	return int(n), err == nil
}
