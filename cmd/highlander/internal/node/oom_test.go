package node

import (
	"testing"
	"testing/fstest"
)

func TestOOMKillsAreReadFromTheOwnCgroup(t *testing.T) {
	const v1, v2 = "oom_kill_disable 1\nunder_oom 0\noom_kill 2\n", "oom 5\noom_kill 2\noom_group_kill 0\n"
	for name, c := range map[string]struct {
		own, file, events string
		want              int
	}{
		"v2, a systemd unit":        {"0::/system.slice/a.service\n", "system.slice/a.service/memory.events", v2, 2},
		"v2, without a controller":  {"0::/user.slice/a.scope\n", "user.slice/memory.events", v2, 2},
		"v2, a container":           {"0::/\n", "memory.events", v2, 2},
		"v1 beside v2":              {"4:memory:/a\n0::/b\n", "memory/a/memory.oom_control", v1, 2},
		"v1, a container":           {"4:memory:/docker/1f3\n", "memory/memory.oom_control", v1, 2},
		"the count of another unit": {"0::/a\n", "b/memory.events", v2, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.own)}, "sys/fs/cgroup/" + c.file: {Data: []byte(c.events)}}
		if got := readOOMKills(root); got != c.want {
			t.Errorf("%s: %d kills, want %d", name, got, c.want)
		}
	}
}
