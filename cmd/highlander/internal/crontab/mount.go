package crontab

import (
	"os"
	"path"
	"path/filepath"
	"strings"
)

// fileMount is a file that is mounted by itself, as with "docker run -v ./crontab:/etc/crontab" or a
// subPath in Kubernetes. Such a mount keeps the old file when git or an editor replaces it on the host.
//
// The mount table of Linux shows that: the name of the mount's source changes when the file is renamed,
// and ends in "//deleted" when it is deleted. A link count of zero would be easier to read, but misses a
// file that was renamed to a backup, and also occurs for a here-document and on some file systems.
type fileMount struct {
	id     string // differs for another mount at the same point
	point  string // where the file is mounted
	source string // the last element of its path on the host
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

// findMount returns the last mount at point, which hides the earlier ones.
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

// isStale reports whether file still leads to m, and the source of m has lost its name since.
func (m fileMount) isStale(file string) bool {
	if m.point == "" {
		return false
	}
	now := mountOf(file)
	return now.id == m.id && now.source != m.source
}
