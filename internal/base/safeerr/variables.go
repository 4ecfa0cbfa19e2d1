package safeerr

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

const (
	// minSecretLen is the length below which a value would match too much ordinary output.
	minSecretLen = 6

	// minFragmentLen is the length from which the beginning or the end of a secret is recognized.
	minFragmentLen = 8

	// quoting are the characters that a shell, JSON or %q may add to a value. Comparisons ignore them.
	quoting = `'"\`
)

// commonValues are default passwords and settings. Hiding them would damage the output, and so give them away.
var commonValues = []string{"postgres", "password", "secret", "example", "default", "enabled", "disabled", "required", "optional"}

type variableSyntax struct {
	secretName, publicName *regexp.Regexp // publicName has the exceptions from secretName
	path                   *regexp.Regexp // a key in base64 may begin with a slash too, but has capitals and no dot
	assignment             *regexp.Regexp // captures any name in a trace, or else a name in capitals, and the value
}

var variablePatterns = sync.OnceValue(func() variableSyntax {
	return variableSyntax{
		secretName: regexp.MustCompile(`(?i)(?:password|passwd|passphrase|secret|token|credentials?|webhook|apikey|sentry_dsn|_pwd|(?:^|_)(?:key|pat|(?:db|pg|ssh)?pass))(?:$|[_\d])|_auth$`),
		publicName: regexp.MustCompile(`(?i)_(?:file|path|dir|name|id|type|prefix|ttl|expiry|timeout|length)$|(?:public|sort|partition|primary|foreign|routing|cache)_key$|token_url$|^HIGHLANDER_TOKEN$`),
		path:       regexp.MustCompile(`^[.~]*/(?:[a-z\d_/-]*|\S*\.\S*)$|^\S+\.(?:pem|key|json)$|^[\w.-]+/[\w./-]+\.[a-z]{2,4}$`),
		assignment: regexp.MustCompile(`(?m)(?:^\++ (?:export |local )?(\w+)|\b([A-Z][A-Z\d_]*))=('[^']*'|"[^"$]*"|[^\s'"$;][^\s;]*)`),
	}
})

// HideVariables returns the output of a command without the secrets in the command's variables: the values of
// names such as API_TOKEN, and the passwords in URLs. The variables are those of env, and those that are assigned
// in args or in the output itself, as in a shell's trace. Call it before [HidePasswords], which may alter a value.
//
// Each line of a secret is recognized by itself and in any quotes, and so is a secret that the beginning or the
// end of a line has cut. An encoded secret is not recognized.
func HideVariables(output string, env, args []string) string {
	if output == "" {
		return ""
	}
	output = terminalCodes.ReplaceAllString(output, "")

	var secrets []string
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		secrets = append(secrets, secretsOf(name, value)...)
	}
	for _, text := range append(slices.Clip(args), output) {
		for _, match := range variablePatterns().assignment.FindAllStringSubmatch(text, -1) {
			secrets = append(secrets, secretsOf(match[1]+match[2], strings.Trim(match[3], quoting))...)
		}
	}
	if len(secrets) == 0 {
		return output
	}
	slices.Sort(secrets)
	secrets = slices.Compact(secrets)

	var shown strings.Builder
	for line := range strings.Lines(output) {
		text := strings.TrimRight(line, "\r\n")
		shown.WriteString(hideInLine(text, secrets) + line[len(text):])
	}
	return shown.String()
}

// secretsOf returns the texts to hide for a variable. They contain neither line breaks nor quoting.
func secretsOf(name, value string) (secrets []string) {
	var values []string
	if syntax := variablePatterns(); syntax.secretName.MatchString(name) && !syntax.publicName.MatchString(name) && !syntax.path.MatchString(value) {
		values = append(values, value)
	}
	for _, pattern := range patternsInURL() {
		for _, match := range pattern.FindAllStringSubmatch(value, -1) {
			decoded, _ := url.PathUnescape(match[1]) // empty if the password is not encoded properly
			values = append(values, match[1], decoded)
		}
	}

	for line := range strings.FieldsFuncSeq(strings.Join(values, "\n"), unicode.IsControl) {
		secret, _ := withoutQuoting(strings.TrimSpace(line))
		if len(secret) >= minSecretLen && !slices.Contains(commonValues, strings.ToLower(secret)) {
			secrets = append(secrets, secret, inOctal(secret))
		}
	}
	return secrets
}

// inOctal returns text as bash traces it in the C locale, but without the backslashes.
func inOctal(text string) string {
	var traced []byte
	for _, b := range []byte(text) {
		if b < utf8.RuneSelf {
			traced = append(traced, b)
		} else {
			traced = fmt.Appendf(traced, "%o", b)
		}
	}
	return string(traced)
}

// withoutQuoting returns text without the characters of [quoting], and the offset in text of each remaining byte.
func withoutQuoting(text string) (plain string, offsets []int) {
	var kept []byte
	for i, b := range []byte(text) {
		if strings.IndexByte(quoting, b) < 0 {
			kept, offsets = append(kept, b), append(offsets, i)
		}
	}
	return string(kept), offsets
}

// isOnlyAddress reports whether text is the beginning of a URL, without a login or a path. An error may end with that
// part of a webhook.
func isOnlyAddress(text string) bool {
	_, rest, isURL := strings.Cut(text, "://")
	return isURL && !strings.ContainsAny(strings.TrimSuffix(rest, "/"), "/:@")
}

// hideInLine finds all secrets before it replaces any, because they may overlap.
func hideInLine(line string, secrets []string) string {
	plain, offsets := withoutQuoting(line)
	isSecret := make([]bool, len(line))
	found := func(start, length int) {
		for i := offsets[start]; i <= offsets[start+length-1]; i++ {
			isSecret[i] = true
		}
	}
	for _, secret := range secrets {
		for start := range len(plain) {
			if strings.HasPrefix(plain[start:], secret) {
				found(start, len(secret))
			}
		}
		for n := minFragmentLen; n < len(secret) && n <= len(plain); n++ {
			if strings.HasSuffix(secret, plain[:n]) {
				found(0, n)
			}
			if strings.HasSuffix(plain, secret[:n]) && !isOnlyAddress(secret[:n]) {
				found(len(plain)-n, n)
			}
		}
	}

	var shown strings.Builder
	for i, b := range []byte(line) {
		switch {
		case !isSecret[i]:
			shown.WriteByte(b)
		case i == 0 || !isSecret[i-1]:
			shown.WriteString(hidden)
		}
	}
	return shown.String()
}
