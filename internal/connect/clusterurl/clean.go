package clusterurl

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxLen is the length of the longest URL, in bytes.
const MaxLen = 64 << 10

// closingQuote has the quotes of env files, and those that word processors put in their place.
var closingQuote = map[rune]string{'"': `"`, '\'': "'", '`': "`", '“': "”", '‘': "’"}

var (
	firstScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+]*://`)
	anyScheme   = regexp.MustCompile(`(^|, *)([A-Za-z][A-Za-z0-9+]*://)+`)
)

// Clean returns a URL or a driver's connection string without the white space and quotes that
// surround it, and with its schemes in lower case. Cleaning it again changes nothing.
func Clean(raw string) (string, error) {
	if len(raw) > MaxLen {
		return "", fmt.Errorf("the URL has %d bytes; at most %d are allowed", len(raw), MaxLen)
	}
	raw = Trim(raw)
	if first, _ := utf8.DecodeRuneInString(raw); closingQuote[first] != "" {
		return "", errors.New("the URL begins with a quote, but does not end with one; is it cut off, or does a comment follow it?")
	}
	if !firstScheme.MatchString(raw) {
		return raw, nil
	}
	location, _, _ := strings.Cut(raw, "?")
	return anyScheme.ReplaceAllStringFunc(location, strings.ToLower) + raw[len(location):], nil
}

// Trim removes white space, invisible characters and pairs of quotes from both ends of a value.
func Trim(value string) string {
	for {
		value = strings.TrimFunc(value, isInvisible)
		first, size := utf8.DecodeRuneInString(value)
		closing, isQuote := closingQuote[first]
		inner, isClosed := strings.CutSuffix(value[size:], closing)
		if !isQuote || !isClosed {
			return value
		}
		value = inner
	}
}

// isInvisible reports whether r is white space, a byte order mark or another format character.
func isInvisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }
