package container

import (
	"testing"
	"testing/fstest"
)

func TestInside(t *testing.T) {
	for _, test := range []struct {
		name, file, text, variable string
		want                       bool
	}{
		{name: "host", file: "proc/1/cgroup", text: "0::/init.scope\n"},
		{name: "Docker", file: ".dockerenv", want: true},
		{name: "Podman", file: "run/.containerenv", want: true},
		{name: "cgroup v1", file: "proc/1/cgroup", text: "4:memory:/kubepods/burstable/pod1\n", want: true},
		{name: "pod", file: "proc/1/cgroup", text: "0::/\n", variable: "KUBERNETES_SERVICE_HOST", want: true},
	} {
		getenv := func(name string) string { return map[string]string{test.variable: "set"}[name] }
		if got := inside(fstest.MapFS{test.file: {Data: []byte(test.text)}}, getenv); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}
