package target

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"highlander/internal/connect/servererr"
	"highlander/internal/connect/smallfile"
)

// unitSettingsDir has the environment files of the packaged systemd units.
const unitSettingsDir = "/etc/highlander"

var (
	unitSettings    = regexp.MustCompile(`^[\w:.-]+\.env$`) // such a name needs no quotes in a shell
	exampleSettings = regexp.MustCompile(`^example(-cron)?\.env$`)
)

// namingHint says how to name a cluster, to a user who has named none. If dir has the settings of
// a unit, it shows a command that uses them. The command has systemd read the file, whose syntax
// is not that of a shell.
func namingHint(dir string) string {
	const hint = "name a cluster with --cluster or HIGHLANDER_CLUSTER"
	files, _ := os.ReadDir(dir) // most hosts have none
	for _, file := range files {
		if name := file.Name(); unitSettings.MatchString(name) && !exampleSettings.MatchString(name) {
			return fmt.Sprintf("%s, or use the settings of a systemd unit, as in: sudo systemd-run -qGP -p EnvironmentFile=%s highlander status",
				hint, filepath.Join(dir, name))
		}
	}
	return hint
}

// passwordHint returns a hint to append to a server's error if the content of the URL's password file may
// explain the error, and otherwise "". A node logs a warning about such a file, but the other commands have no
// log.
func passwordHint(clusterURL string, err error) string {
	_, query, _ := strings.Cut(clusterURL, "?")
	params, _ := url.ParseQuery(query) // it skips what it cannot parse
	password, _ := smallfile.Password(params.Get("password-file"))
	if !smallfile.IsOddPassword(password) || servererr.CauseOf(err) != "" {
		return ""
	}
	return "; the password file has quotes, several lines, or a space at its start or end, and all of that counts as the password"
}
