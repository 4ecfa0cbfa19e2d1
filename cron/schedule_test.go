package cron

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"highlander/internal/crontab/cronline"
	"highlander/internal/test/suite"
)

var must = suite.Must

func mustParse(t testing.TB, text, zoneName string) Schedule {
	t.Helper()
	zone, err := LoadZone(zoneName)
	must(t, err)
	s, err := Parse(text, zone)
	must(t, err)
	return s
}

func at(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		panic(err)
	}
	return t
}

func TestTicks(t *testing.T) {
	const newYear = "2027-01-01T00:00:00Z" // a Friday
	for _, c := range []struct{ schedule, zone, after, want string }{
		{"09,39 * * * *", "UTC", newYear, "2027-01-01T00:09Z 2027-01-01T00:39Z 2027-01-01T01:09Z"},
		{"5-55/10 * * * *", "UTC", "2027-01-01T00:40:00Z", "2027-01-01T00:45Z 2027-01-01T00:55Z 2027-01-01T01:05Z"},
		{"*/45 * * * *", "UTC", newYear, "2027-01-01T00:45Z 2027-01-01T01:00Z 2027-01-01T01:45Z"},
		{"47 6 * * 5-7", "UTC", newYear, "2027-01-01T06:47Z 2027-01-02T06:47Z 2027-01-03T06:47Z 2027-01-08T06:47Z"},
		{"0 0 * * sat-SUN", "UTC", newYear, "2027-01-02T00:00Z 2027-01-03T00:00Z 2027-01-09T00:00Z"},
		{"0 9 * JAN,jul Mon-Fri", "UTC", "2027-01-28T10:00:00Z", "2027-01-29T09:00Z 2027-07-01T09:00Z 2027-07-02T09:00Z 2027-07-05T09:00Z"},
		{"0 6 13 * 5", "UTC", newYear, "2027-01-01T06:00Z 2027-01-08T06:00Z 2027-01-13T06:00Z 2027-01-15T06:00Z"},
		{"0 6 1-31 * 1", "UTC", newYear, "2027-01-01T06:00Z 2027-01-02T06:00Z 2027-01-03T06:00Z"},
		{"0 6 1-7 * */7", "UTC", newYear, "2027-01-03T06:00Z 2027-02-07T06:00Z"},
		{"0 0 30 2 1", "UTC", newYear, "2027-02-01T00:00Z 2027-02-08T00:00Z"},
		{"0 0 29 2 */7", "Europe/Berlin", "2061-01-01T00:00:00Z", "2088-02-29T00:00+01:00 2128-02-29T00:00+01:00"},
		{"@hourly", "UTC", newYear, "2027-01-01T01:00Z"},
		{"@daily", "Asia/Kathmandu", newYear, "2027-01-02T00:00+05:45"},
		{"@midnight", "UTC", newYear, "2027-01-02T00:00Z"},
		{"@weekly", "UTC", newYear, "2027-01-03T00:00Z"},
		{"@monthly", "UTC", newYear, "2027-02-01T00:00Z"},
		{"@yearly", "UTC", newYear, "2028-01-01T00:00Z"},
		{"@annually", "UTC", newYear, "2028-01-01T00:00Z"},
		{"@every 7m", "UTC", "1970-01-01T00:08:01Z", "1970-01-01T00:14Z 1970-01-01T00:21Z"},
		{"@every 90s", "UTC", "2027-01-01T00:01:31Z", "2027-01-01T00:03Z"},

		{"0/15 * * * *", "UTC", newYear, "2027-01-01T00:15Z 2027-01-01T00:30Z 2027-01-01T00:45Z 2027-01-01T01:00Z"},
		{"0 0 * * mon/2", "UTC", newYear, "2027-01-04T00:00Z 2027-01-06T00:00Z 2027-01-08T00:00Z 2027-01-11T00:00Z"},
		{"0 9 ? * MON", "UTC", newYear, "2027-01-04T09:00Z 2027-01-11T09:00Z"},
		{"0 9 15 * ?", "UTC", newYear, "2027-01-15T09:00Z 2027-02-15T09:00Z"},
		{"0 2 L * *", "UTC", "2028-01-01T00:00:00Z", "2028-01-31T02:00Z 2028-02-29T02:00Z 2028-03-31T02:00Z 2028-04-30T02:00Z"},
		{"0 2 15,l * ?", "UTC", newYear, "2027-01-15T02:00Z 2027-01-31T02:00Z 2027-02-15T02:00Z"},
		{"0 2 L-2 * *", "UTC", newYear, "2027-01-29T02:00Z 2027-02-26T02:00Z"},
		{"0 2 LW * *", "UTC", newYear, "2027-01-29T02:00Z 2027-02-26T02:00Z 2027-03-31T02:00Z"},
		{"0 2 15W * *", "UTC", "2027-04-01T00:00:00Z", "2027-04-15T02:00Z 2027-05-14T02:00Z 2027-06-15T02:00Z 2027-07-15T02:00Z 2027-08-16T02:00Z"},
		{"0 2 1W 5 *", "UTC", newYear, "2027-05-03T02:00Z"},
		{"0 2 * * 5L", "UTC", newYear, "2027-01-29T02:00Z 2027-02-26T02:00Z 2027-03-26T02:00Z 2027-04-30T02:00Z"},
		{"0 2 * * 1#2", "UTC", newYear, "2027-01-11T02:00Z 2027-02-08T02:00Z"},
		{"0 2 * * wed#1,7#3,FriL", "UTC", newYear, "2027-01-06T02:00Z 2027-01-17T02:00Z 2027-01-29T02:00Z"},
		{"0 2 * 2 1#5", "UTC", newYear, "2044-02-29T02:00Z 2072-02-29T02:00Z 2112-02-29T02:00Z"},
		{"0 2 L * 1#2", "UTC", newYear, "2027-01-11T02:00Z 2027-01-31T02:00Z"},
		{"0 2 */2 * 5L", "UTC", newYear, "2027-01-29T02:00Z 2027-06-25T02:00Z"},
		{"30 2 * * 0L", "Europe/Berlin", "2027-03-01T00:00:00Z", "2027-03-28T03:00+02:00 2027-04-25T02:30+02:00"},
		{"30 2 L 10 *", "Europe/Berlin", newYear, "2027-10-31T02:30+02:00 2028-10-31T02:30+01:00"},
		{"0 0/1 * * *", "Europe/Berlin", "2027-10-31T01:30:00+02:00", "2027-10-31T02:00+02:00 2027-10-31T02:00+01:00"},

		{"30 2 * * *", "Europe/Berlin", "2027-03-27T00:00:00Z", "2027-03-27T02:30+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", "2027-10-31T02:30+02:00 2027-11-01T02:30+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-10-31T02:10:00+01:00", "2027-11-01T02:30+01:00"},
		{"30 * * * *", "Europe/Berlin", "2027-03-28T01:00:00+01:00", "2027-03-28T01:30+01:00 2027-03-28T03:30+02:00"},
		{"30 * * * *", "Europe/Berlin", "2027-10-31T02:00:00+02:00", "2027-10-31T02:30+02:00 2027-10-31T02:30+01:00 2027-10-31T03:30+01:00"},
		{"0 0 * * *", "America/Santiago", "2027-09-04T12:00:00Z", "2027-09-05T01:00-03:00 2027-09-06T00:00-03:00"},
		{"0 9 * * 6", "America/Santiago", "2027-09-04T13:00:00-04:00", "2027-09-11T09:00-03:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2027-10-02T00:00:00Z", "2027-10-03T02:30+11:00 2027-10-04T02:15+11:00"},
		{"0 12 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", "2040-12-31T12:00+01:00 2041-01-01T12:00+01:00"},
	} {
		s, tick := mustParse(t, c.schedule, c.zone), at(c.after)
		var got []string
		for range strings.FieldsSeq(c.want) {
			tick = s.Next(tick)
			got = append(got, tick.Format("2006-01-02T15:04Z07:00"))
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%q in %s after %s:\n got %s\nwant %s", c.schedule, c.zone, c.after, got, c.want)
		}
	}
}

func TestSecondsYearsAndTheEndOfASchedule(t *testing.T) {
	const end = "0001-01-01T00:00:00Z"
	for _, c := range []struct{ schedule, zone, after, want string }{
		{"*/10 * * * * * *", "UTC", "2027-01-01T00:00:45Z", "2027-01-01T00:00:50Z 2027-01-01T00:01:00Z"},
		{"5,35 0 12 ? * 5L *", "UTC", "2150-01-01T00:00:00Z", "2150-01-30T12:00:05Z 2150-01-30T12:00:35Z 2150-02-27T12:00:05Z"},
		{"0 0 0 1 1 * 2028-2032/4,2099", "UTC", "2027-01-01T00:00:00Z", "2028-01-01T00:00:00Z 2032-01-01T00:00:00Z 2099-01-01T00:00:00Z " + end},
		{"59 59 23 L 12 * 2099", "America/Los_Angeles", "2027-01-01T00:00:00Z", "2099-12-31T23:59:59-08:00 " + end},
		{"* * * * * * 2020", "Europe/Berlin", "2027-01-01T00:00:00Z", end},
		{"*/20 30 2 * * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "2027-03-28T03:00:00+02:00 2027-03-29T02:30:00+02:00"},
		{"30 59 2 * * * *", "Europe/Berlin", "2027-10-31T00:00:00Z", "2027-10-31T02:59:30+02:00 2027-11-01T02:59:30+01:00"},
		{"*/30 * * * * * *", "Europe/Berlin", "2027-10-31T02:59:00+02:00", "2027-10-31T02:59:30+02:00 2027-10-31T02:00:00+01:00"},
		{"@Reboot", "UTC", "2027-01-01T00:00:00Z", end},
	} {
		s, tick := mustParse(t, c.schedule, c.zone), at(c.after)
		for want := range strings.FieldsSeq(c.want) {
			if tick = s.Next(tick); tick.Format(time.RFC3339) != want {
				t.Errorf("%q in %s: got %v, want %s", c.schedule, c.zone, tick, want)
			}
		}
	}
}

func TestParseDecidesTheKindOfASchedule(t *testing.T) {
	for text, want := range map[string]cronline.Kind{
		"30 2 * * *": {},
		"@daily":     {},
		"@every 90s": {},
		" @Reboot ":  {RunsAtTakeOver: true, OpenEnded: true},
	} {
		schedule, err := Parse(text, nil)
		if got := cronline.KindOf(schedule); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

// The months of 28 years have every length and begin on every weekday.
func TestNearestWeekdayInEveryKindOfMonth(t *testing.T) {
	for day := 1; day <= 31; day++ {
		s, tick := mustParse(t, "0 0 "+strconv.Itoa(day)+"W * *", "UTC"), at("2026-12-31T12:00:00Z")
		for month := range time.Month(28 * 12) {
			target := time.Date(2027, 1+month, day, 0, 0, 0, 0, time.UTC)
			if target.Day() != day {
				continue
			}
			var want time.Time
			for _, distance := range []int{2, -2, 1, -1, 0} {
				if d := target.AddDate(0, 0, distance); d.Month() == target.Month() && d.Weekday()%6 != 0 {
					want = d
				}
			}
			if tick = s.Next(tick); !tick.Equal(want) {
				t.Fatalf("%dW: got %v, want %v", day, tick, want)
			}
		}
	}
}

func TestWildcardFollowsTheClock(t *testing.T) {
	s := mustParse(t, "30 * * * *", "Europe/Berlin")
	spring, _ := ticksBetween(s, at("2027-03-28T00:00:00+01:00"), at("2027-03-29T00:00:00+02:00"))
	autumn, _ := ticksBetween(s, at("2027-10-31T00:00:00+02:00"), at("2027-11-01T00:00:00+01:00"))
	if spring != 23 || autumn != 25 {
		t.Errorf("%d and %d ticks on the days of the clock changes, want 23 and 25", spring, autumn)
	}
}

func TestBadSchedulesSayWhatToWrite(t *testing.T) {
	for schedule, want := range map[string]string{
		"":                      "it is empty",
		"* * * *":               "it has 4",
		"0 0 30 2 *":            `day of month "30": month "2" has no such day`,
		"0 0 31 4,6 */2":        "would never run",
		"0 22-6/2 * * *":        `hour "22-6/2": a range must not run backwards; write 22-23/2,0-6/2`,
		"0 21-6/2 * * *":        `hour "21-6/2": a range must not run backwards; write 21-23/2,1-6/2`,
		"0 22-2/5 * * *":        `hour "22-2/5": a range must not run backwards; write 22-23/5`,
		"0 0 1 Nov-Apr/3 *":     `month "Nov-Apr/3": a range must not run backwards; write 11-12/3,2-4/3`,
		"0 0 * * Sat-Wed/2":     `day of week "Sat-Wed/2": a range must not run backwards; write 6-7/2,1-3/2`,
		"0 22-2 * * *":          `hour "22-2": a range must not run backwards; write 22-23,0-2`,
		"@reboot now":           "nothing may follow",
		"0 30 2 * * *":          "it has 6 fields",
		"60 * * * *":            `minute "60": 0 to 59 are allowed`,
		"0 0 0 * *":             `day of month "0": 1 to 31`,
		"0 0 * * 8":             `day of week "8": 0 to 7 and sun to sat`,
		"0 0 * mai *":           `month "mai": 1 to 12 and jan to dec`,
		"*/0 * * * *":           "above 0",
		"+5 * * * *":            "0 to 59",
		"1, * * * *":            "a value is missing",
		"0 0 1-5W * *":          "1W to 31W",
		"0 0 32W * *":           "1W to 31W",
		"0 0 L-31 * *":          "L-30",
		"0 0 30W 2 *":           "would never run",
		"0 0 * * L":             "as in 5L",
		"0 0 * * 1-5L":          "as in 5L",
		"0 0 * * 1#6":           "from 1 to 5",
		"0 0 */31 * 1#2":        "never falls on",
		"0 L * * *":             `hour "L": 0 to 23`,
		"0~30 * * * *":          "random values",
		"H * * * *":             "random values",
		"60 * * * * * *":        `second "60": 0 to 59`,
		"0 0 0 * * * 27":        `year "27": 1970 to 2099`,
		"0 0 0 29 2 * 2027":     `year "2027": it has no such date`,
		"@every 500ms":          "1s at least",
		"@every 1d":             "24h",
		"@every":                "a duration",
		"@daily 5":              "nothing may follow",
		"@often":                "is unknown",
		"CRON_TZ=UTC * * * * *": "give it separately",
	} {
		if _, err := Parse(schedule, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q in it", schedule, err, want)
		}
	}
}

type scheduleFunc func(time.Time) time.Time

func (f scheduleFunc) Next(after time.Time) time.Time { return f(after) }

func TestLatestTickIsFoundAfterAJumpOfYears(t *testing.T) {
	everySecond := scheduleFunc(func(after time.Time) time.Time { return after.Truncate(time.Second).Add(time.Second) })
	until := at("2127-01-01T00:00:00Z")
	count, last := ticksBetween(everySecond, at("2027-01-01T00:00:00Z"), until)
	if count < maxCounted || count > 2*maxCounted || !last.Equal(until) {
		t.Errorf("%d ticks, the last at %v", count, last)
	}
}

// modelField is a field of a schedule, and what it means.
type modelField struct {
	text   string
	values []int
}

func (f modelField) isWildcard() bool { return f.text[0] == '*' }

// drawField prefers the values of favored.
func drawField(random *rand.Rand, low, high int, favored ...int) modelField {
	var f modelField
	if step := 1 + random.IntN(2)*random.IntN(7); random.IntN(5) < 2 || len(favored) == 0 && random.IntN(3) > 0 {
		f.text = strings.TrimSuffix("*/"+strconv.Itoa(step), "/1")
		for value := low; value <= high; value += step {
			f.values = append(f.values, value)
		}
		return f
	}

	var items []string
	for range 1 + random.IntN(3) {
		first := low + random.IntN(high-low+1)
		if len(favored) > 0 && random.IntN(4) > 0 {
			first = favored[random.IntN(len(favored))]
		}
		last := min(high, first+random.IntN(2)*random.IntN(4))
		items = append(items, strconv.Itoa(first)+"-"+strconv.Itoa(last))
		for value := first; value <= last; value++ {
			f.values = append(f.values, value)
		}
	}
	f.text = strings.Join(items, ",")
	return f
}

// model is a cron daemon that wakes up once a minute and reads the clock.
type model struct{ minute, hour, day, month, weekday modelField }

func (m model) String() string {
	return strings.Join([]string{m.minute.text, m.hour.text, m.day.text, m.month.text, m.weekday.text}, " ")
}

func (m model) matches(clock time.Time) bool {
	if !slices.Contains(m.minute.values, clock.Minute()) || !slices.Contains(m.hour.values, clock.Hour()) ||
		!slices.Contains(m.month.values, int(clock.Month())) {
		return false
	}
	day := slices.Contains(m.day.values, clock.Day())
	weekday := slices.ContainsFunc(m.weekday.values, func(d int) bool { return d%7 == int(clock.Weekday()) })
	if m.day.isWildcard() || m.weekday.isWildcard() {
		return day && weekday
	}
	return day || weekday
}

// ticks runs a job with a wildcard when the clock shows its time, and any other when the clock
// first reaches or passes it.
func (m model) ticks(from, until time.Time) (ticks []time.Time) {
	clockAt := func(t time.Time) time.Time {
		_, offset := t.Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	reached := clockAt(from)
	for now := from.Add(time.Minute); !now.After(until); now = now.Add(time.Minute) {
		clock, due := clockAt(now), false
		for reached.Before(clock) {
			reached = reached.Add(time.Minute)
			due = due || m.matches(reached)
		}
		if m.minute.isWildcard() || m.hour.isWildcard() {
			due = m.matches(clock)
		}
		if due {
			ticks = append(ticks, now)
		}
	}
	return ticks
}

var modelZones = strings.Fields(`UTC Europe/Berlin Europe/London Europe/Dublin Europe/Chisinau Europe/Moscow
	America/New_York America/Los_Angeles America/St_Johns America/Havana America/Santiago America/Asuncion
	America/Sao_Paulo America/Nuuk America/Scoresbysund America/Caracas Atlantic/Azores Africa/Cairo
	Africa/Casablanca Asia/Beirut Asia/Gaza Asia/Tehran Asia/Kathmandu Asia/Pyongyang Asia/Jerusalem
	Australia/Sydney Australia/Adelaide Australia/Lord_Howe Pacific/Auckland Pacific/Chatham Pacific/Apia
	Pacific/Easter Pacific/Kiritimati Antarctica/Troll Antarctica/Casey`)

// The days around each clock change and each new year are compared.
func TestTicksAgreeWithAMinuteByMinuteModel(t *testing.T) {
	t.Parallel()
	years := []int{2011, 2027, 2040}
	if suite.Soak && !suite.Race {
		years = []int{1996, 2007, 2011, 2015, 2018, 2023, 2024, 2027, 2028, 2037, 2038, 2040, 2100}
	}
	random := rand.New(rand.NewPCG(1, 2))
	compared := 0
	for _, name := range modelZones {
		zone, err := LoadZone(name)
		must(t, err)
		for _, year := range years {
			for _, day := range interestingDays(year, zone) {
				for range 4 {
					m := model{
						minute:  drawField(random, 0, 59, 0, 1, 15, 30, 45, 59),
						hour:    drawField(random, 0, 23, 0, 1, 2, 3, 23),
						day:     drawField(random, 1, 31),
						month:   drawField(random, 1, 12, int(day.Month())),
						weekday: drawField(random, 0, 7),
					}
					compared += compareWithModel(t, m, day.Add(-30*time.Hour), day.Add(30*time.Hour), random)
				}
			}
		}
	}
	if compared < 10_000 {
		t.Errorf("only %d ticks were compared", compared)
	}
}

func interestingDays(year int, zone *time.Location) (days []time.Time) {
	day := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).In(zone)
	for ; day.UTC().Year() == year; day = day.Add(24 * time.Hour) {
		_, before := day.Add(-24 * time.Hour).Zone()
		if _, offset := day.Zone(); offset != before {
			days = append(days, day)
		}
	}
	return append(days, day)
}

func compareWithModel(t *testing.T, m model, from, until time.Time, random *rand.Rand) (compared int) {
	t.Helper()
	want := m.ticks(from, until)
	s, err := Parse(m.String(), from.Location())
	if err != nil && len(want) == 0 { // a day that the month does not have
		return 0
	}
	must(t, err)

	last := from
	for _, tick := range want {
		between := last.Add(time.Duration(random.Int64N(int64(tick.Sub(last)))))
		for _, after := range []time.Time{last, between} {
			if got := s.Next(after); !got.Equal(tick) {
				t.Fatalf("%q after %v: got %v, want %v", m, after, got, tick)
			}
		}
		last = tick
	}
	if got := s.Next(last); !got.After(until) {
		t.Fatalf("%q after %v: got %v, want none up to %v", m, last, got, until)
	}
	return len(want)
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"30 2 * * *", "5-55/10 */2 1,15 JAN-jul Mon-Sun", "0 0 29 2 */7", "@every 90s", "@daily", "0 2 L,15W ? 1#2,5L", "0/10 * * * * * 2027", "@reboot"} {
		f.Add(seed, uint32(1_800_000_000))
	}
	zone, err := LoadZone("Europe/Berlin")
	must(f, err)
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		s, err := Parse(text, zone)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\r\n") {
				t.Errorf("the error is not one line: %q", err)
			}
			return
		}
		after := time.Unix(int64(seconds), 0)
		next := s.Next(after)
		if next.IsZero() && len(strings.Fields(text)) != 5 { // @reboot, or its years have passed
			return
		}
		if !next.After(after) || !s.Next(next.Add(-time.Nanosecond)).Equal(next) {
			t.Errorf("%q after %v: %v is not the next tick", text, after, next)
		}
	})
}
