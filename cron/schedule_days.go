package cron

import (
	"errors"
	"strings"
	"time"
)

// date has the properties of a day that the fields "day of month" and "day of week" are matched
// against.
type date struct {
	day, lastDay int // the day of the month, and the last day of that month
	weekday      time.Weekday
}

func dateOf(t time.Time) date {
	year, month, day := t.Date()
	return date{day: day, lastDay: time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day(), weekday: t.Weekday()}
}

// nearestTo returns each N for which the day-of-month item NW, such as 15W, matches d. NW means the
// working day (Monday to Friday) that is nearest to day N, within the same month. For example,
// Monday the 16th matches 15W and 16W.
func (d date) nearestTo() (days set) {
	switch d.weekday {
	case time.Saturday, time.Sunday:
		return 0
	case time.Monday:
		days.add(d.day - 1)
		if d.day == 3 {
			days.add(1)
		}
	case time.Friday:
		if d.day < d.lastDay {
			days.add(d.day + 1)
		}
		if d.day+2 == d.lastDay {
			days.add(d.lastDay)
		}
	default:
	}
	days.add(d.day)
	return days
}

// monthDays is the parsed field "day of month".
type monthDays struct {
	days        set
	beforeLast  set  // days before the month's last day: L is 0, and L-2 is 2
	nearest     set  // the N of each item NW, the working day nearest to day N: 15W is 15
	nearestLast bool // LW: the last working day (Monday to Friday) of the month
}

func (m *monthDays) match(d date) bool {
	nearestTo := d.nearestTo()
	return m.days.has(d.day) || m.beforeLast.has(d.lastDay-d.day) ||
		m.nearest&nearestTo != 0 || m.nearestLast && nearestTo.has(d.lastDay)
}

func (m *monthDays) parseItem(item string) error {
	item = strings.ToUpper(item)
	day, isNearest := parseNumber(strings.TrimSuffix(item, "W"))
	offset, isBeforeLast := parseNumber(strings.TrimPrefix(item, "L-"))

	switch {
	case !strings.ContainsAny(item, "LW") || strings.Trim(item, "LW-/*0123456789") != "":
		return dayField.addTo(&m.days)(item)
	case item == "L":
		m.beforeLast.add(0)
	case item == "LW":
		m.nearestLast = true
	case isBeforeLast && offset < dayField.high:
		m.beforeLast.add(offset)
	case isNearest && dayField.low <= day && day <= dayField.high:
		m.nearest.add(day)
	default:
		return errors.New("the forms L, L-1 to L-30, LW and 1W to 31W are allowed, without ranges or steps")
	}
	return nil
}

// weekdays is the parsed field "day of week". In its sets, Sunday can be 0 or 7.
type weekdays struct {
	every set
	last  set    // days that match only on their last occurrence in a month: 5L is 5
	nth   [5]set // nth[i] has the days that match on their (i+1)th occurrence: 1#2 is 1 in nth[1]
}

func (w *weekdays) match(d date) bool {
	days := w.every | w.nth[(d.day-1)/7]
	if d.day+7 > d.lastDay {
		days |= w.last
	}
	return (days | days>>7).has(int(d.weekday))
}

func (w *weekdays) parseItem(item string) error {
	item = strings.ToUpper(item)
	if name, number, isNth := strings.Cut(item, "#"); isNth {
		weekday, err := weekdayField.parseValue(name)
		n, ok := parseNumber(number)
		if err != nil || !ok || n < 1 || n > len(w.nth) {
			return errors.New("# stands between one day and a number from 1 to 5, as in 1#2 for the second Monday")
		}
		w.nth[n-1].add(weekday)
		return nil
	}

	name, isLast := strings.CutSuffix(item, "L")
	if weekday, err := weekdayField.parseValue(name); isLast && err == nil {
		w.last.add(weekday)
		return nil
	}
	if isLast && strings.Trim(name, "-/*0123456789") == "" {
		return errors.New("one day from 0 to 7 must precede L, as in 5L for the last Friday")
	}
	return weekdayField.addTo(&w.every)(item)
}
