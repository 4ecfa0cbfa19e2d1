package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"highlander"
	"highlander/internal/test/suite"
)

// limitMemory moves a process into a new cgroup of version 1, below that of the test.
func limitMemory(t *testing.T, p *process, bytes int) {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	match := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(own)
	if match == nil {
		suite.Need(t, "memory-limit", errors.New("the memory controller is not of cgroup version 1"))
	}
	dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", string(match[1])), "highlander-test-")
	suite.Need(t, "memory-limit", err)
	t.Cleanup(func() {
		eventually(t, func() error { return os.Remove(dir) }) // a process closes its pipes before it leaves its cgroup
	})

	must(t, os.WriteFile(filepath.Join(dir, "memory.limit_in_bytes"), []byte(strconv.Itoa(bytes)), 0))
	must(t, os.WriteFile(filepath.Join(dir, "memory.swappiness"), []byte("0"), 0))
	p.cmd.Args = append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, dir}, p.cmd.Args...)
	p.cmd.Path = "/bin/sh"
}

func TestOOMKillIsCalledThat(t *testing.T) {
	t.Parallel()
	d := deployOnRedis(t, "ttl=1m&")
	for _, c := range []struct{ script, want string }{
		{"echo 1000 >/proc/self/oom_score_adj; exec tail /dev/zero", "the command ran out of memory (OOM kill)"},
		{"kill -KILL $$", "the command was ended by signal killed"},
	} {
		node := prepareNode(t, d.url("a"), c.script, "--restart", "no")
		limitMemory(t, node, 500<<20)
		node.start()
		node.exits(137)
		d.awaitID("a", c.want, func(id highlander.IDStatus) bool {
			return id.Failure != nil && id.Failure.Error == c.want && id.Failure.ExitCode == 137
		})
	}
}
