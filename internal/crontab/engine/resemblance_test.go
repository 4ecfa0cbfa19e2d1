package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"highlander/cron"
	"highlander/internal/crontab"
	"highlander/internal/crontab/cronline"
)

// releaseForms are commands in a release folder, which differ only in NAME.
var releaseForms = []string{
	"DIR/NAME",
	"/srv/DIR/bin/NAME >> /srv/DIR/log/cron.log 2>&1",
	"/srv/DIR/bin/shop NAME",
	"cd /srv/DIR && php artisan run --task=NAME",
	"php /srv/DIR/jobs/NAME.php",
	`"$APP/DIR/locked" "$APP/DIR/NAME"`,
}

// releaseLines returns a crontab with a line for each name, which is also its Definition.
func releaseLines(t *testing.T, form string, release int, names ...string) []Job {
	var text strings.Builder
	for _, name := range names {
		text.WriteString("@hourly " + strings.NewReplacer("DIR", fmt.Sprint("r", release), "NAME", name).Replace(form) + "\n")
	}
	tab := crontab.Parse(crontab.Options{}, crontab.File{Data: []byte(text.String())})[0]
	if len(tab.Errors) > 0 {
		t.Fatal(tab.Errors)
	}

	var jobs []Job
	for i, entry := range tab.Entries {
		job := hourly(entry.ID, 0)
		job.Text, job.Source.Line, job.Definition = entry.Command, entry.Line, names[i]
		jobs = append(jobs, job.inSet("shop"))
	}
	return jobs
}

// These remove from an origin what a release does not store.
func storedToday(*cronline.Origin)  {}
func storedBy04(o *cronline.Origin) { o.Parts = "" }
func storedBy03(o *cronline.Origin) { o.Parts, o.Source = "", cronline.Source{} }

// expectContinued requires that each line continues the line with its Definition, or none.
func expectContinued(t *testing.T, stored func(*cronline.Origin), before, after []Job) {
	t.Helper()
	var removed []removedJob
	ids := map[string]string{}
	for _, job := range before {
		r := removedJob{origin: job.origin, inPreviousVersion: true, status: cron.Status{Schedule: job.Schedule, Paused: true}}
		r.ID, ids[job.Definition] = job.ID, job.ID
		stored(&r.origin)
		removed = append(removed, r)
	}
	slices.SortFunc(removed, func(a, b removedJob) int { return strings.Compare(a.ID, b.ID) }) // as in a report

	found := predecessors(after, removed)
	for _, job := range after {
		var got string
		if r := found[job.ID]; r != nil {
			got = r.ID
		}
		if want := ids[job.Definition]; got != want {
			t.Errorf("%s continues %q, want %q", job.Text, got, want)
			return
		}
	}
}

func TestLinesAreContinuedInANewReleaseFolder(t *testing.T) {
	names := []string{"send-invoices", "backup", "purge"}
	rearranged := [][]string{
		names,
		{"added", "send-invoices", "backup", "purge"},
		{"purge", "added", "backup", "send-invoices"},
		{"purge", "backup"},
	}
	for name, test := range map[string]struct {
		stored func(*cronline.Origin)
		forms  []string
		edits  [][]string
	}{
		"today":               {storedToday, releaseForms, rearranged},
		"0.4, same order":     {storedBy04, releaseForms, [][]string{names, {"send-invoices", "backup", "purge", "added"}}},
		"0.4, other programs": {storedBy04, releaseForms[:2], rearranged},
		"0.3, other programs": {storedBy03, releaseForms[:2], rearranged},
	} {
		t.Run(name, func(t *testing.T) {
			for release := range 10 {
				for _, form := range test.forms {
					for _, edit := range test.edits {
						expectContinued(t, test.stored, releaseLines(t, form, release, names...), releaseLines(t, form, release+1, edit...))
					}
				}
			}
		})
	}
}

func TestWordsOfEarlierReleasesAreCompared(t *testing.T) {
	for _, stored := range []func(*cronline.Origin){storedBy03, storedBy04} {
		const form = "php DIR/artisan NAME"
		expectContinued(t, stored, releaseLines(t, form, 1, "mail", "purge"), releaseLines(t, form, 2, "added", "purge", "mail"))
	}
	const form = "php DIR/NAME.php"
	expectContinued(t, storedBy03, releaseLines(t, form, 1, "mail", "purge"), releaseLines(t, form+" -v", 1, "added", "purge", "mail"))
}

func TestOrderOfTheFileDecidesATie(t *testing.T) {
	const form = "java -jar NAME-DIR.jar"
	names := []string{"mail", "backup", "purge", "sync", "index"}
	expectContinued(t, storedToday, releaseLines(t, form, 1, names...), releaseLines(t, form, 2, names...))
}

func TestLineWithMoreArgumentsResemblesLess(t *testing.T) {
	const form = "DIR/NAME"
	expectContinued(t, storedToday, releaseLines(t, form, 1, "sync"), releaseLines(t, form, 2, "sync --all", "sync"))
}

func TestLineOfAnotherScheduleIsNotContinued(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", old)
		w.until("1h30m")
		nightly := hourly("nightly", 0)
		nightly.Schedule = "0 2 * * *" // the next tick of both lines
		a.reload(nightly)
		w.until("2h10m")
		if got := w.status("shop/nightly").Counts; got != (cron.Counts{Succeeded: 1}) {
			t.Errorf("the new line has %+v", got)
		}
	})
}

func TestEqualMatchesFollowTheOrderOfTheFiles(t *testing.T) {
	inFiles := func(jobs []Job) []Job {
		for i := range jobs {
			jobs[i].origin.Source = cronline.Source{File: fmt.Sprint("file", i), Line: len(jobs) - i}
		}
		return jobs
	}
	before, after := inFiles(releaseLines(t, "./NAME", 1, "a", "b", "c")), inFiles(releaseLines(t, "./new-NAME", 1, "a", "b", "c"))
	expectContinued(t, storedToday, before, after)
}

func TestUnrelatedLineOfAnotherFileIsNotContinued(t *testing.T) {
	for _, test := range []struct {
		form, file  string
		isContinued bool
	}{{"date", "a", true}, {"date", "b", false}, {"echo NAME more", "b", true}} {
		before, after := releaseLines(t, "echo NAME", 1, "purge"), releaseLines(t, test.form, 1, "purge")
		before[0].origin.Source.File, after[0].origin.Source.File = "a", test.file
		removed := removedJob{origin: before[0].origin, status: cron.Status{Schedule: before[0].Schedule, Paused: true}}
		if found := predecessors(after, []removedJob{removed}); (len(found) > 0) != test.isContinued {
			t.Errorf("%q in file %s continues %v", test.form, test.file, found)
		}
	}
}
