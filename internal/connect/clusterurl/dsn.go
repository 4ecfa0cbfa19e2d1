package clusterurl

import (
	"regexp"
	"strings"
)

var (
	// Scheme matches the start of a URL, and captures its scheme.
	Scheme = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]*)://`)

	// MySQLDSN is the grammar of go-sql-driver/mysql. The driver's own parser quotes parts of a
	// password in its errors, and takes a slash in a parameter for the one before the database.
	MySQLDSN = regexp.MustCompile(`^(?:([^\s:]*(?::.*)?)@)?(?:(\w+)\(([^()]*)\)|(tcp|unix))?/([^/?@]*)(?:\?(.*))?$`)

	postgresDSN = regexp.MustCompile(`^\s*(?:[A-Za-z_]+|password-file|ride-out)\s*=`)
)

// IsPostgresDSN reports whether s has the keyword/value form of libpq, such as "host=db user=app".
func IsPostgresDSN(s string) bool { return postgresDSN.MatchString(s) }

// IsMySQLDSN reports whether s is a DSN such as app:secret@tcp(db:3306)/app, and no URL or path.
func IsMySQLDSN(s string) bool {
	return !Scheme.MatchString(s) && !strings.HasPrefix(s, "/") && MySQLDSN.MatchString(s)
}
