package release

import (
	"runtime/debug"
	"testing"
)

func TestReleaseIsTheVersionOfTheRootModule(t *testing.T) {
	const root = "example.com/h"
	app := debug.Module{Path: "app", Version: "v9.0.0"}
	for name, test := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"dependency": {debug.BuildInfo{Main: app, Deps: []*debug.Module{{Path: root + "/redis", Version: "v0.1.0"}, {Path: root, Version: "v0.2.0"}}}, "v0.2.0"},
		"replaced":   {debug.BuildInfo{Main: app, Deps: []*debug.Module{{Path: root, Version: "v0.0.0", Replace: &debug.Module{Path: "../h", Version: "(devel)"}}}}, "devel"},
		"checkout":   {debug.BuildInfo{Main: debug.Module{Path: root, Version: "(devel)"}}, "devel"},
		"absent":     {debug.BuildInfo{Main: app}, "devel"},
	} {
		if got := fromBuildInfo(&test.info, root); got != test.want {
			t.Errorf("%s: release is %q, want %q", name, got, test.want)
		}
	}
}
