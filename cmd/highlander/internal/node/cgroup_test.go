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

func TestCPULimitIsTheLowestThatHasThrottled(t *testing.T) {
	const throttled, idle = "nr_periods 9\nnr_throttled 3\n", "nr_periods 9\nnr_throttled 0\n"
	type files map[string]string
	for name, c := range map[string]struct {
		own   string
		files files
		want  float64
	}{
		"v2, a container":     {"0::/\n", files{"cpu.max": "25000 100000\n", "cpu.stat": throttled}, 0.25},
		"v2, never throttled": {"0::/\n", files{"cpu.max": "25000 100000\n", "cpu.stat": idle}, 0},
		"v2, limit lifted":    {"0::/\n", files{"cpu.max": "max 100000\n", "cpu.stat": throttled}, 0},
		"v2, a lower limit above": {"0::/a/b\n", files{
			"a/b/cpu.max": "200000 100000\n", "a/b/cpu.stat": throttled, "a/cpu.max": "50000 100000\n", "a/cpu.stat": throttled,
		}, 0.5},
		"v1, a container": {"3:cpuset:/\n2:cpu,cpuacct:/docker/1f3\n0::/\n", files{
			"cpu/cpu.cfs_quota_us": "75000\n", "cpu/cpu.cfs_period_us": "50000\n", "cpu/cpu.stat": throttled,
		}, 1.5},
		"v1, limit lifted": {"1:cpu:/\n", files{
			"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n", "cpu/cpu.stat": throttled,
		}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.own)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := lowestReachedLimit(root); got != c.want {
			t.Errorf("%s: the limit is %v, want %v", name, got, c.want)
		}
	}
}
