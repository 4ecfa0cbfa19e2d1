package e2e

import (
	"testing"

	"highlander"
	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

// limitMemory makes a process start in a new cgroup with a memory limit.
func limitMemory(t *testing.T, p *process, bytes int) {
	t.Helper()
	group, err := cgroups.LimitMemory(bytes)
	suite.Need(t, "memory-limit", err)
	t.Cleanup(func() { must(t, group.Close()) })

	p.cmd.Args = append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, group.Dir()}, p.cmd.Args...)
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
