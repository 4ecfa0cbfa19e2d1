//go:build unix

package e2e

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"highlander/internal/ops/problems"
)

// awaitProblemLine waits until the most urgent problem of the cluster has a text, and returns its line.
func (d *deployment) awaitProblemLine(host, text string) (line string) {
	d.t.Helper()
	pollUntil(d.t, "the problem "+text, func() bool {
		report, err := d.inspect(host)
		problems := problems.Assess(report, time.Now()).Problems
		if err != nil || len(problems) == 0 {
			return false
		}
		line = problems[0].String()
		return strings.Contains(line, text)
	})
	return line
}

// awaitPage waits until a page has a text. A node may learn of a change later than the test does, and
// its metrics omit what the cluster has not told it within a second.
func awaitPage(t *testing.T, url, want string) {
	t.Helper()
	pollUntil(t, want+" at "+url, func() bool {
		response, err := http.Get(url)
		must(t, err)
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		must(t, err)
		return response.StatusCode == http.StatusOK && strings.Contains(string(body), want)
	})
}

func TestCopiesOfACrontabShowEverywhere(t *testing.T) {
	onEachDeployment(t, func(t *testing.T, d *deployment) {
		fileA, fileB := writeFile(t, "crontab", "PASSWORD=one\n@yearly true\n", 0o600), writeFile(t, "crontab", "PASSWORD=two\n@yearly true\n", 0o600)
		a := d.startCron("a", "--id", "shop", "--file", fileA, "--http", "127.0.0.1:0")
		_, page, _ := strings.Cut(a.stderr.next("serving the page"), "url=")
		a.stderr.has("the crontab is active")
		d.startCron("b", "--id", "shop", "--file", fileB)

		line := d.awaitProblemLine("a", "shop: copies differ, active copy ")
		mustContain(t, line, "(1 job) on a; copy ", "(1 job) on b")
		d.awaitStatus("b", 0, line)
		awaitOutput(t, []string{"cron", "list", "shop", "--cluster", d.url("b")}, 0, line)
		awaitPage(t, page+"metrics", `highlander_problem{id="shop",kind="copies differ",severity="warning"} 1`)
		awaitPage(t, page+"api/state", `"problem":"copies differ"`)

		must(t, os.WriteFile(fileB, []byte("61 * * * * true\n"), 0o600))
		d.awaitProblemLine("a", "shop: bad crontab, on b: ")

		must(t, os.WriteFile(fileA, []byte("# nothing\n"), 0o600))
		must(t, os.WriteFile(fileB, []byte("\n# no job\n"), 0o600))
		pollUntil(t, "all copies are empty", func() bool {
			return d.awaitProblemLine("a", "empty") == "shop: empty crontab, on a: no job runs"
		})
	})
}

func TestBadFileOfAnUnnamedCrontabIsAWarning(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	file := writeFile(t, "crontab", "# id: a\n@yearly true\n", 0o600)
	d.startCron("a", "--file", file)
	d.awaitProblemLine("a", "no standby")

	must(t, os.Remove(file))
	d.awaitProblemLine("a", "a: bad crontab")
	must(t, os.WriteFile(file, []byte("# id: a\n@yearly true\n"), 0o600))
	d.awaitProblemLine("a", "no standby")
}
