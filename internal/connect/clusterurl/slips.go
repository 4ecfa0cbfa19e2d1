package clusterurl

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file refuses URLs that are valid as such, but would put a node into another cluster than
// its peers, where it would run a second child in silence. The checks read the text before it is
// unescaped, so whoever means such a name can write it with percent signs.

// knownParam matches the parameters whose loss would go unnoticed, and those with a password.
const knownParam = `(?:name|ttl|ride-out|state|prefix|schema|table|label|join|expect|quorum|patience|advertise|insecure|poll|create|` +
	`replicas|db|dbname|master_name|context|kubeconfig|sslmode|user|password|[a-z]+-file)`

// escapedSpace matches white space that a tool has escaped along with the value.
const escapedSpace = `%20|%0[9aAdD]`

var (
	// These match a parameter that has become part of a value, and capture its name.
	afterSeparator = regexp.MustCompile(`(?:[?&;#]|\\u0026)([A-Za-z][\w.-]*)\\?=`)
	afterAnything  = regexp.MustCompile(`(?:^|[^\w.-]|%26|%3[fF])(` + knownParam + `)\\?=|(ttl)=\d`)
	afterPassword  = regexp.MustCompile(`[?;](` + knownParam + `)=`)
	afterValue     = regexp.MustCompile(`[, ](` + knownParam + `)=`)

	// variable matches $NAME, ${NAME}, $(NAME) and the placeholders of templates. It spares the hash
	// tags of Redis, {jobs}, and SQL names such as app$jobs.
	variable = regexp.MustCompile(`\$[{(A-Z]|(?:^|[^A-Za-z0-9])\$\w|\{\{|<[\w -]+>`)
)

// nameSlips are the mistakes that CheckName looks for after those above.
var nameSlips = []struct {
	pattern *regexp.Regexp
	cause   string
}{
	{variable, "it has a variable that was not expanded (a '$' that is meant is written %24)"},
	{regexp.MustCompile(`(?:^|/)(?: |` + escapedSpace + `)|(?: |` + escapedSpace + `)(?:/|$)`), "it begins or ends with white space"},
	{regexp.MustCompile(`[\p{Cc}\p{Cf}]|[^\P{Z} ]`), "it has an invisible character"},
	{regexp.MustCompile("[\"`“”]|(?:^|/)['‘]|['’]/?$"), "it has a quote; put quotes around the whole URL only"},
	{regexp.MustCompile(` --|#`), "a flag or a comment has become part of it"},
	{regexp.MustCompile(`\?|[,;&\\]$`), "it has a stray '?', or ends with ',', ';', '&' or a backslash"},
}

// CheckName refuses a slip in a name that selects the cluster, such as a prefix. The name is as
// it stands in the URL, and what is its name in the error.
func CheckName(what, name string) error {
	shown, _, isCut := strings.Cut(name, "=") // a password may follow
	if isCut {
		shown += "=..."
	}
	if param := cmp.Or(findParam(afterSeparator, name), findParam(afterAnything, name)); param != "" {
		return fmt.Errorf("%s %q: %w", what, shown, swallowedError(param))
	}
	for _, slip := range nameSlips {
		if slip.pattern.MatchString(name) {
			return fmt.Errorf("%s %q: %s", what, shown, slip.cause)
		}
	}
	return nil
}

// CheckLocation refuses a slip in HOSTS/PATH, the part of a URL between its user and its query.
func CheckLocation(location string) error {
	hosts, path, _ := strings.Cut(location, "/")
	for host := range strings.SplitSeq(hosts, ",") {
		if err := CheckName("host", strings.TrimSpace(host)); err != nil {
			return err
		}
		if before, _, isCut := strings.Cut(host, "="); isCut {
			return fmt.Errorf("host %q: '=' is not allowed; write '?' before the first parameter", before+"=...")
		}
	}
	return CheckName("path", "/"+path)
}

// CheckQuery refuses a query in which something other than '&' separates two parameters. Its
// errors show no values.
func CheckQuery(query string) error {
	if strings.Contains(query, "&amp;") {
		return errors.New(`the URL has "&amp;", as in HTML; separate parameters with '&'`)
	}
	if strings.HasPrefix(query, "?") {
		return errors.New("the URL has '?' twice; one is allowed, before the first parameter")
	}
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		param := findParam(afterPassword, value)
		if !strings.Contains(name, "password") {
			param = cmp.Or(findParam(afterSeparator, value), findParam(afterValue, value))
		}
		switch {
		case param != "":
			return fmt.Errorf("parameter %q: %w", name, swallowedError(param))
		case value == "" && slices.Contains([]string{"db", "dbname", "database"}, name): // drivers would use their default
			return noValueError(name)
		}
	}
	return nil
}

func checkSelectors(query string, params []Param) error {
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if !slices.ContainsFunc(params, func(p Param) bool { return p.selects && p.Name == name }) {
			continue
		}
		if err := CheckName(name, strings.ReplaceAll(value, "+", " ")); err != nil {
			return err
		}
	}
	return nil
}

// findParam returns the name that a pattern captures in text, or "".
func findParam(pattern *regexp.Regexp, text string) string {
	if match := pattern.FindStringSubmatch(text); match != nil {
		return cmp.Or(match[1:]...)
	}
	return ""
}

func swallowedError(param string) error {
	return fmt.Errorf("%s= has become part of it; write '?' before the first parameter and '&' before each other one", param)
}

func noValueError(name string) error {
	return fmt.Errorf("parameter %q has no value; leave it out or give one", name)
}
