package postgres

import (
	"bytes"
	"cmp"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"highlander/internal/smallfile"
)

// fileParams name the files that pgx reads: in the connection string, else in a variable, else by
// their default in the home directory.
var fileParams = []struct{ name, env, inHome string }{
	{"sslrootcert", "PGSSLROOTCERT", ".postgresql/root.crt"},
	{"sslcert", "PGSSLCERT", ".postgresql/postgresql.crt"},
	{"sslkey", "PGSSLKEY", ".postgresql/postgresql.key"},
	{"passfile", "PGPASSFILE", ".pgpass"},
	{"servicefile", "PGSERVICEFILE", ".pg_service.conf"},
}

var (
	keywordPair   = regexp.MustCompile(`(?s)(\w+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|((?:\\.|[^\s\\])*))`)
	keywordEscape = regexp.MustCompile(`(?s)\\(.)`)
)

// prepareFiles refuses a file that would block pgx or exhaust the memory. pgx accepts only paths,
// so a file that it would misread, such as one with a byte order mark, is replaced by a private
// temporary copy. The caller parses the returned string, and then calls remove.
func (d *dsn) prepareFiles() (text string, remove func(), err error) {
	var copies []string
	remove = func() {
		for _, path := range copies {
			_ = os.Remove(path)
		}
	}

	text, given := d.text, d.settings()
	hasService := cmp.Or(given["service"], os.Getenv("PGSERVICE")) != ""
	for _, param := range fileParams {
		path, isGiven := given[param.name]
		if !isGiven {
			path = cmp.Or(os.Getenv(param.env), inHome(param.inHome))
		}
		if err := smallfile.Check(path, smallfile.MaxPEM); err != nil {
			return "", remove, fmt.Errorf("%s: %w", param.name, err)
		}
		if hasService && !isGiven && param.name != "servicefile" { // the service may name another file
			continue
		}

		repaired := repairFile(path, strings.HasPrefix(param.name, "ssl"))
		if repaired == nil {
			continue
		}
		temporary, err := writeTemporary(repaired)
		if temporary != "" {
			copies = append(copies, temporary)
		}
		if err != nil {
			return "", remove, fmt.Errorf("%s: save %s as plain UTF-8 without a byte order mark; converting it failed: %w", param.name, path, err)
		}
		text = withSetting(text, param.name, temporary)
	}
	return text, remove, nil
}

func inHome(path string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, path)
}

// repairFile returns the text of a file as pgx needs it, or nil to leave the file to pgx.
func repairFile(path string, isPEM bool) []byte {
	raw, err := smallfile.ReadRaw(path, smallfile.MaxPEM)
	if err != nil {
		return nil
	}
	text := smallfile.Decode(raw)
	if isPEM {
		if text = smallfile.RepairPEM(text); countPEMBlocks(text) <= countPEMBlocks(raw) {
			return nil
		}
	}
	if bytes.Equal(text, raw) {
		return nil
	}
	return text
}

func countPEMBlocks(text []byte) (n int) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		n++
	}
	return n
}

// writeTemporary writes a file that only this user can read.
func writeTemporary(text []byte) (path string, err error) {
	file, err := os.CreateTemp("", "highlander-")
	if err != nil {
		return "", err
	}
	_, err = file.Write(text)
	return file.Name(), cmp.Or(err, file.Close())
}

// settings returns the parameters in the connection string. pgx reports a malformed one.
func (d *dsn) settings() map[string]string {
	settings := map[string]string{}
	if IsDSN(d.text) {
		for _, pair := range keywordPair.FindAllStringSubmatch(d.text, -1) {
			settings[pair[1]] = keywordEscape.ReplaceAllString(pair[2]+pair[3], "$1")
		}
		return settings
	}
	for pair := range strings.SplitSeq(d.query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		settings[name], _ = url.PathUnescape(strings.Trim(value, " "))
	}
	return settings
}

// withSetting appends a parameter to a connection string, where it overrides an earlier one.
func withSetting(text, name, value string) string {
	if IsDSN(text) {
		return text + " " + name + "='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
	}
	if !strings.HasSuffix(text, "?") {
		text += "&"
	}
	return text + name + "=" + strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
}
