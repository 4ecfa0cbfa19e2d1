package cronhost

import (
	"os"
	"path"
	"path/filepath"
	"strings"
)

// fileMount describes the mount of a single file, as with "docker run -v ./crontab:/etc/crontab" or a subPath
// in Kubernetes. When git or an editor replaces the file on the host, the mount becomes stale: it still shows
// the old file.
//
// Linux's mount table reveals a stale mount: the path of the mount's source changes when the old file is
// renamed, and ends in "//deleted" when that file is deleted. Testing for a link count of zero would be
// simpler, but would miss a file that was renamed to a backup. The link count is also zero for a here-document
// and on some file systems.
type fileMount struct {
	id     string // distinguishes mounts at the same mount point
	point  string // where the file is mounted
	source string // the last element of the file's path on the host
}

// mountOf returns the mount of a file, or the zero value if the file is not a mount point.
func mountOf(file string) fileMount {
	if !filepath.IsAbs(file) {
		dir, _ := os.Getwd() // after an error, no mount matches
		file = dir + "/" + file
	}
	point, _ := filepath.EvalSymlinks(file)         // likewise
	table, _ := os.ReadFile("/proc/self/mountinfo") // only Linux has it
	return findMount(string(table), point)
}

var mountEscaper = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// findMount returns the last mount at point that mountinfo lists, because that mount hides any earlier ones.
func findMount(mountinfo, point string) (m fileMount) {
	const idField, sourceField, pointField = 0, 3, 4
	escaped := mountEscaper.Replace(point)
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Split(line, " "); len(fields) > pointField && fields[pointField] == escaped {
			m = fileMount{id: fields[idField], point: point, source: path.Base(fields[sourceField])}
		}
	}
	return m
}

// isStale reports whether m is still the mount of file, but its source file on the host has been renamed or
// deleted since m was read from the mount table.
func (m fileMount) isStale(file string) bool {
	if m.point == "" {
		return false
	}
	now := mountOf(file)
	return now.id == m.id && now.source != m.source
}
