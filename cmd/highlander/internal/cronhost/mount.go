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
	source string // the last element of the file's path on the host
}

// mounts are the mounts of a crontab and of the files in its directory, by mount point.
type mounts map[string]fileMount

var mountEscaper = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// mountsOf returns the current mounts of a crontab.
func mountsOf(crontab string) mounts {
	if !filepath.IsAbs(crontab) {
		dir, _ := os.Getwd() // after an error, no mount matches
		crontab = dir + "/" + crontab
	}
	crontab, _ = filepath.EvalSymlinks(crontab) // likewise
	crontab = mountEscaper.Replace(crontab)
	table, _ := os.ReadFile("/proc/self/mountinfo") // only Linux has it

	const idField, sourceField, pointField = 0, 3, 4
	found := mounts{}
	for line := range strings.Lines(string(table)) {
		fields := strings.Split(line, " ")
		if len(fields) <= pointField {
			continue
		}
		point := fields[pointField]
		if point == crontab || path.Dir(point) == crontab && crontabName.MatchString(path.Base(point)) {
			found[point] = fileMount{id: fields[idField], source: path.Base(fields[sourceField])} // it hides earlier mounts
		}
	}
	return found
}

// isStale reports whether one of m is still a mount of the crontab, but its source on the host has been renamed or
// deleted since m was read from the mount table.
func (m mounts) isStale(crontab string) bool {
	if len(m) == 0 {
		return false
	}
	for point, now := range mountsOf(crontab) {
		if then := m[point]; now.id == then.id && now.source != then.source {
			return true
		}
	}
	return false
}
