package cron

import (
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"time"
)

// Schedule says when a job is due. [Parse] returns a Schedule, and the schedules of most cron
// libraries implement it too.
type Schedule interface {
	// Next returns the first tick that is later than after, or the zero time if there is none.
	// It must return the same result on every node.
	Next(after time.Time) time.Time
}

// LoadZone returns the time zone with an IANA name, such as Europe/Berlin. Unlike
// time.LoadLocation it refuses "Local", which may differ between hosts, and it is cheap enough
// to be called for each row of a table.
func LoadZone(name string) (*time.Location, error) {
	if value, _ := loadedZones.Load(name); value != nil {
		if loaded := value.(loadedZone); time.Since(loaded.at).Abs() < zoneReuseTime {
			return loaded.zone, nil
		}
	}
	zone, err := loadZone(name, time.LoadLocation)
	if err == nil {
		loadedZones.Store(name, loadedZone{zone, time.Now()})
	}
	return zone, err
}

// zoneReuseTime lets the jobs of one list share their zones, each of which takes a file to load and kilobytes to
// keep. It is short, so that a later list or reload gets the host's updated zone data.
const zoneReuseTime = 10 * time.Second

var loadedZones sync.Map // of loadedZone, by name

type loadedZone struct {
	zone *time.Location
	at   time.Time
}

func loadZone(name string, load func(string) (*time.Location, error)) (*time.Location, error) {
	const example = "Europe/Berlin"
	zone, err := load(name)
	if err == nil && name != "" && name != "Local" {
		return zone, nil
	}
	if _, noData := load(example); err != nil && noData != nil {
		return nil, fmt.Errorf(`unknown time zone %.60q; this system has no zone data, so install tzdata, or add import _ "time/tzdata" to the program`, name)
	}
	return nil, fmt.Errorf("unknown time zone %.60q; a name such as UTC or %s is allowed", name, example)
}

// interval is an @every schedule: its ticks are the multiples of seconds since the Unix epoch.
type interval struct {
	seconds int64
	zone    *time.Location
}

func (i interval) Next(after time.Time) time.Time {
	return time.Unix(floorTo(after.Unix(), i.seconds)+i.seconds, 0).In(i.zone)
}

// floorTo rounds n down to a multiple of step.
func floorTo(n, step int64) int64 { return n - (n%step+step)%step }

// set is a set of the values of one field of a schedule, with one bit for each value.
type set uint64

func (s set) has(value int) bool { return s&(1<<value) != 0 }

func (s *set) add(values ...int) {
	for _, value := range values {
		*s |= 1 << value
	}
}

// from returns the smallest member that is at least value, or 64 if there is none.
func (s set) from(value int) int { return bits.TrailingZeros64(uint64(s) >> value << value) }

// calendar is a schedule of five or seven fields.
type calendar struct {
	seconds, minutes, hours, months set

	days     monthDays
	weekdays weekdays
	years    []int // nil matches every year

	// bothDays is true if a day has to match both days and weekdays. As in cron, that is so if one
	// of the two fields begins with * or ?; otherwise a match of either field is enough.
	bothDays bool
	// fixedTime is true if neither the minute nor the hour is like *, */15 or 0/15. It selects the
	// behavior at daylight saving changes: see Next.
	fixedTime bool
	zone      *time.Location
}

// searchYears is how far Next searches. It is longer than any gap between two ticks of a schedule
// that does not list its years: 29 February can take 40 years to fall on the same weekday again.
const searchYears = 50

// endOfYears is later than any tick of a schedule that lists its years, in any zone.
var endOfYears = time.Date(yearField.high+1, 1, 2, 0, 0, 0, 0, time.UTC).Unix()

// Next implements [Schedule]. It searches the periods in which the zone's UTC offset is constant,
// one after the other. At a daylight saving change it behaves like cron. A schedule with a wildcard
// in its minute or hour runs whenever the local clock matches, so never in a skipped hour, and
// twice in a repeated hour. A fixed time that the clock skips runs right after the change, and a
// fixed time that the clock repeats runs only the first time.
func (c *calendar) Next(after time.Time) time.Time {
	limit := after.AddDate(searchYears, 0, 0).Unix()
	if c.years != nil {
		limit = endOfYears
	}

	for from := after.Unix() + 1; from < limit; {
		start, end, offset := c.period(from, limit)
		earliest := from + offset
		if c.fixedTime {
			before := c.offsetAt(start - 1)
			if from == start && before < offset && c.nextOnClock(start+before, start+offset) < start+offset {
				return time.Unix(start, 0).In(c.zone)
			}
			earliest = max(earliest, start+before)
		}

		if tick := c.nextOnClock(earliest, end+offset) - offset; tick < end {
			return time.Unix(tick, 0).In(c.zone)
		}
		from = end
	}
	return time.Time{}
}

// period returns the start and end of a span of time around the instant at, in which the zone's UTC
// offset is constant, and that offset. Times are Unix times, and the offset is in seconds.
func (c *calendar) period(at, limit int64) (start, end, offset int64) {
	first, next := time.Unix(at, 0).In(c.zone).ZoneBounds()
	switch {
	case next.IsZero():
		end = limit
	// ZoneBounds can end a period one day early in a leap year, and then returns an end that is not
	// later than the instant at. The search in Next would never advance, so use a period that ends
	// an hour later.
	case next.Unix() <= at:
		end = at + 3600
	default:
		end = next.Unix()
	}
	return first.Unix(), end, c.offsetAt(at)
}

func (c *calendar) offsetAt(at int64) int64 {
	_, offset := time.Unix(at, 0).In(c.zone).Zone()
	return int64(offset)
}

// nextOnClock returns the first local time from earliest on that matches the schedule. If there is
// none before limit, the result is at least limit. earliest, limit and the result are local times,
// written as Unix times as if the zone were UTC.
func (c *calendar) nextOnClock(earliest, limit int64) int64 {
	t := time.Unix(earliest, 0).UTC()
	for t.Unix() < limit {
		year, month, day := t.Date()
		hour, minute, second := t.Clock()
		switch {
		case c.years != nil && !slices.Contains(c.years, year):
			t = time.Date(year+1, 1, 1, 0, 0, 0, 0, time.UTC)
		case !c.months.has(int(month)):
			t = time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)
		case !c.matchesDay(t):
			t = time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC)
		case !c.hours.has(hour):
			t = time.Date(year, month, day, min(c.hours.from(hour), 24), 0, 0, 0, time.UTC)
		case !c.minutes.has(minute):
			t = time.Date(year, month, day, hour, min(c.minutes.from(minute), 60), 0, 0, time.UTC)
		case !c.seconds.has(second):
			t = time.Date(year, month, day, hour, minute, min(c.seconds.from(second), 60), 0, time.UTC)
		default:
			return t.Unix()
		}
	}
	return t.Unix()
}

func (c *calendar) matchesDay(t time.Time) bool {
	d := dateOf(t)
	if c.bothDays {
		return c.days.match(d) && c.weekdays.match(d)
	}
	return c.days.match(d) || c.weekdays.match(d)
}

// nextTick returns s.Next(after), or the zero time if that is not later than after. So if a faulty
// custom Schedule does not advance, the job has no further tick, instead of running a tick twice.
func nextTick(s Schedule, after time.Time) time.Time {
	if next := s.Next(after).Round(0); next.After(after) {
		return next
	}
	return time.Time{}
}

// maxCounted is how many ticks ticksBetween counts one by one. It bounds the work after a clock has
// jumped forward by years.
const maxCounted = 1 << 20

// ticksBetween returns the number of ticks in the interval (after, until], and the last of those
// ticks. If there are more than maxCounted, the number may be too low, but the last tick is exact.
func ticksBetween(s Schedule, after, until time.Time) (count int64, last time.Time) {
	if i, ok := s.(interval); ok {
		first, latest := i.Next(after).Unix(), floorTo(until.Unix(), i.seconds)
		if latest < first {
			return 0, time.Time{}
		}
		return (latest-first)/i.seconds + 1, time.Unix(latest, 0).In(i.zone)
	}

	for tick := nextTick(s, after); isDue(tick, until); tick = nextTick(s, tick) {
		count++
		last = tick
		if count == maxCounted {
			tick = skipAhead(s, tick, until)
		}
	}
	return count, last
}

// skipAhead returns a time shortly before the last tick in the interval (after, until], so that the
// caller need not visit all earlier ticks. The result is never earlier than the start of the
// interval.
func skipAhead(s Schedule, after, until time.Time) time.Time {
	for back := time.Second; back > 0 && until.Add(-back).After(after); back *= 2 {
		if from := until.Add(-back); isDue(nextTick(s, from), until) {
			return from
		}
	}
	return after
}

func isDue(tick, now time.Time) bool { return !tick.IsZero() && !tick.After(now) }
