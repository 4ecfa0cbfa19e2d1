//go:build unix

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestOperatorRepairsATickThatWasMissedAtMidnight(t *testing.T) {
	t.Parallel()
	url, messages := deployOnRedis(t, "").url("a"), t.TempDir()+"/messages"
	serve := func(name string, tick time.Time) *process {
		offset := time.Unix(-tick.Unix()-1, 0).UTC().Format(time.TimeOnly) // the command's day ends a second after the tick
		text := fmt.Sprintf("TZ=XYZ-%s\n# id: rotate\n%s * * * * echo for $HIGHLANDER_TICK\n", offset, tick.Format("5 4 15"))
		node := start(t, "cron", "--id", name, "--file", writeFile(t, "crontab", text, 0o600), "--zone", "UTC", "--cluster", url,
			"--on-failure", `echo "$HIGHLANDER_MESSAGE" > `+messages)
		awaitOutput(t, []string{"cron", "list", "--cluster", url}, 0, name+"/rotate")
		return node
	}

	// The first node has to be gone before the tick, so a busy machine tries again with a later tick.
	var name string
	var tick time.Time
	for lead := 2 * time.Second; !time.Now().Before(tick); lead *= 2 {
		name, tick = fmt.Sprint("shop", lead), time.Now().Add(lead).Truncate(time.Second).UTC()
		node := serve(name, tick)
		node.signal(syscall.SIGTERM)
		node.exits(0)
	}
	time.Sleep(time.Until(tick.Add(time.Second)))

	node := serve(name, tick)
	repair := []string{"cron", "trigger", "--tick", tick.Format(time.RFC3339), name + "/rotate"}
	awaitOutput(t, []string{"status", "--cluster", url}, 0, "last tick missed", strings.Join(repair, " "))
	eventually(t, func() error {
		if text, _ := os.ReadFile(messages); !strings.Contains(string(text), strings.Join(repair, " ")) {
			return fmt.Errorf("the message is %q", text)
		}
		return nil
	})

	command(t, append(repair, "--wait", "--cluster", url)...)
	node.stderr.next("job output", "for "+tick.Format(time.RFC3339))
	command(t, "cron", "pause", "--for", "1h", name, "--cluster", url)
	awaitOutput(t, []string{"status", "--cluster", url}, 0, "no tick of its jobs runs until 2")
}
