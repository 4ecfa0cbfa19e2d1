// Package release names the release of Highlander that a program was built with, and the
// format in which that release stores and sends its data.
package release

import (
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
)

// Format is the version of the records and of the embedded protocol. Data that states no
// version has format 1. Adding a field needs no new format; a change that older nodes would
// misread does.
const Format = 1

// development is the name of a build from a checkout.
const development = "devel"

// version is set by the linker in packaged builds: -X highlander/internal/base/release.version=v1.2.3.
var version string

// Name returns the release, such as "v1.2.3", or "devel" if the build does not record one.
var Name = sync.OnceValue(func() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return development
	}
	return fromBuildInfo(info, Module())
})

// Module returns the path of the root module, which changes when the project is published.
func Module() string {
	type local struct{}
	return strings.TrimSuffix(reflect.TypeFor[local]().PkgPath(), "/internal/base/release")
}

func fromBuildInfo(info *debug.BuildInfo, path string) string {
	for _, module := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if module.Path != path {
			continue
		}
		if module.Replace != nil {
			module = module.Replace
		}
		if strings.HasPrefix(module.Version, "v") {
			return module.Version
		}
	}
	return development
}
