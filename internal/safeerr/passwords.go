package safeerr

import (
	"regexp"
	"sync"
)

// passwords capture the text before a password, and the text after it.
var passwords = sync.OnceValue(func() []*regexp.Regexp {
	return []*regexp.Regexp{
		// JSON may escape the slashes. A password may have a slash, unless it then reads as a port and a path.
		regexp.MustCompile(`(:(?:\\?/){2}[^\s:/@]*:)(?:[^\s/]+|\d*[^\s\d/\\][^\s@]*)(@)`),
		regexp.MustCompile(`(?i)(password=)(?:'[^'\n]*'|"[^"\n]*"|[^\s&'"]+)()`),
	}
})

// HidePasswords returns text without the passwords in its URLs and in settings such as
// PGPASSWORD=secret. Call it before the text is shortened, which may cut off what marks them.
func HidePasswords(text string) string {
	for _, pattern := range passwords() {
		text = pattern.ReplaceAllString(text, "${1}xxxxx${2}")
	}
	return text
}
