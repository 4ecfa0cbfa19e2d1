package safeerr

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	hidden      = "xxxxx"
	placeholder = "PASSWORD" // in errors that show the form of a URL; it is not hidden
)

// mysqlNetwork is what may follow the password's '@' in a DSN of MySQL, such as "tcp(db)".
const mysqlNetwork = `(?:\w*\([^)]*\)|tcp|unix)`

// keywordValue captures a value in a connection string of PostgreSQL, or in a shell.
const keywordValue = `('(?:\\+.|[^'\n])*'?|"[^"\n]*"|(?:\\+.|[^\s"]|"\w)+)`

// Each pattern captures a password.
var (
	// patternsInText find passwords in any text. White space ends one unless it is quoted, and so
	// does a double quote that ends a string.
	patternsInText = compileOnce(
		// scheme://user:password@. JSON may escape the slashes. A password may have a slash, unless
		// it then reads as a port and a path.
		`:(?:\\?/){2}[^\s:/"]*:((?:[^\s/"]|"\w)+|\d*[^\s\d/\\"][^\s@"]*)@`,
		// nats://token@
		`(?i)\b(?:nats|tls):(?:\\?/){2}([^\s:/]+)@`,
		// user:password@tcp(host)/
		`:((?:[^\s/]|/[^\s/])\S*)@`+mysqlNetwork+`/`,
		// user:password@/database, only as a whole word, since paths may look alike
		`(?:^|[\s"'=])[\w.@-]*:([^\s/]\S*)@/`,
		// ?password=secret&
		`(?i)[?&]\w*password=((?:[^\s&"]|"\w)+)`,
		// password=secret, PGPASSWORD="secret", password='two words'
		`(?i)(?:^|[^\w?&])\w*password=`+keywordValue,
		// host=db password = secret. Without an earlier keyword, it is more likely prose.
		`(?i)= *\S+ +\w*password(?: += *|= +)`+keywordValue,
	)

	// patternsInURL find the password in a text that is one URL or DSN, where it may have any character.
	patternsInURL = compileOnce(
		`://[^:/]*:(.+)@`,
		`^[^:/]*:((?:[^/]|/[^/]).*)@`+mysqlNetwork+`?/`,
		`[?&]\w*password=([^&]+)`,
		`(?:^|\s)\w*password *= *`+keywordValue,
	)
)

// queryText captures the rest of a word, without the punctuation that may follow a URL.
const queryText = `((?:[^\s"]|"\w)*[^\s"'’>),.:])`

// queryPatterns each capture the query of a URL.
var queryPatterns = compileOnce(
	// "https://host/?two words", as net/http quotes it
	`"\w+://[^\s"?]*\?((?:\\.|[^"\n])+)"`,
	// /path?query, since many programs print no scheme or host
	`/[^\s"?]*\?`+queryText,
	// file?name=value, or the rest of a URL whose beginning has been cut off
	`\S[?&]([\w.-]+=`+queryText+`)`,
)

func compileOnce(patterns ...string) func() []*regexp.Regexp {
	return sync.OnceValue(func() (compiled []*regexp.Regexp) {
		for _, pattern := range patterns {
			compiled = append(compiled, regexp.MustCompile(pattern))
		}
		return compiled
	})
}

// HidePasswords returns text without the passwords of the URLs and connection strings in it, in each
// form that a cluster URL may have, and without those of settings such as PGPASSWORD=secret. It also
// hides the arguments of a command that bash quotes. Call it before the text is shortened, which may
// cut off what marks a password.
//
// A password with unquoted white space has no recognizable end. It is hidden whole only if its URL
// is among urls, which may also have texts that are no URL, such as the arguments of a command.
//
// Colours may come between a password and what marks it, so a text that has a password loses them.
func HidePasswords(text string, urls ...string) string {
	if strings.Contains(text, "\x1b") {
		plain := terminalCodes.ReplaceAllString(text, "")
		if shown := hideInPlainText(plain, urls); shown != plain {
			return shown
		}
	}
	return hideInPlainText(text, urls)
}

// ForStorage returns an error or output as it may be stored in a cluster: without passwords, colours
// and the queries of URLs. Call it before the text is shortened.
func ForStorage(text string) string {
	text = HidePasswords(terminalCodes.ReplaceAllString(text, ""))
	for _, pattern := range queryPatterns() {
		text = hideMatches(text, pattern)
	}
	return text
}

func hideInPlainText(text string, urls []string) string {
	text = hideBashQuotes(text)

	// Most lines of a log have neither, and the patterns are slow.
	if !strings.Contains(text, "@") && !strings.Contains(strings.ToLower(text), "password") {
		return text
	}

	for _, url := range urls {
		for _, pattern := range patternsInURL() {
			for _, match := range pattern.FindAllStringSubmatchIndex(url, -1) {
				before, password := url[match[0]:match[2]], url[match[2]:match[3]]
				quoted := strconv.Quote(password) // as %q shows it
				text = strings.NewReplacer(before+password, before+hidden, before+quoted[1:len(quoted)-1], before+hidden).Replace(text)
			}
		}
	}
	for _, pattern := range patternsInText() {
		text = hideMatches(text, pattern)
	}
	return text
}

func hideMatches(text string, pattern *regexp.Regexp) string {
	for _, match := range slices.Backward(pattern.FindAllStringSubmatchIndex(text, -1)) {
		if start, end := match[2], match[3]; text[start:end] != placeholder {
			text = text[:start] + hidden + text[end:]
		}
	}
	return text
}

// WithoutPasswords returns err or, if [ForStorage] would change its text, an error with that text that wraps err.
func WithoutPasswords(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if shown := ForStorage(text); shown != text {
		return &substitute{text: shown, wrapped: []error{err}}
	}
	return err
}
