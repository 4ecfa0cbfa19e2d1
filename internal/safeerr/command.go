package safeerr

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// HideSecrets returns a shell command with only the parts that are unlikely to be secret. It hides far
// more than [HidePasswords], since any program may take a password in a way of its own:
//
//   - the values of variables, and of flags such as -p, --token and -H;
//   - quoted text, except a path, a URL, or a command after -c;
//   - the user of a URL, its query except for a parameter such as task=mail, and those parts of its
//     path that are not plain words;
//   - what echo and printf print, a comment, and whatever looks random.
//
// A password that is a plain argument, as in "./backup hunter2", cannot be recognized.
func HideSecrets(command string) string {
	p := shellPatterns()
	var shown strings.Builder
	next, end := anyWord, 0
	for _, match := range p.word.FindAllStringIndex(command, -1) {
		gap, word := command[end:match[0]], command[match[0]:match[1]]
		shown.WriteString(gap)
		if end = match[1]; word[0] == '#' {
			end = len(command)
			break
		}

		switch operator := strings.TrimSpace(gap); {
		case strings.HasSuffix(operator, "<<<"):
			next = secretWord
		case operator != "" && !strings.ContainsAny(operator, "(`"): // a substitution may be the value
			next = anyWord
		}
		shown.WriteString(p.show(word, next))
		next = p.nextRole(word, next)
	}
	shown.WriteString(command[end:])
	return strings.Join(strings.Fields(p.token.ReplaceAllStringFunc(shown.String(), p.hideIfRandom)), " ")
}

// role is what the earlier words of a command say about the next one.
type role int

const (
	anyWord     role = iota
	secretWord       // follows --password
	suspectWord      // follows -p, which means a password only to some programs
	loginWord        // follows -u, and may be user:password
	scriptWord       // follows -c
	printedWord      // is one of the arguments of echo
)

// secretName matches a part of the name of a flag or variable that may have a secret.
const secretName = `(?i:pass|pw|secret|token|key|auth|cred|cookie|header|data|json|form|bearer|sig|dsn|login)`

type shellSyntax struct {
	word, token, random, plainWord, plainSegment            *regexp.Regexp
	url, urlWithoutScheme, userinfo, taskParameter          *regexp.Regexp
	assignment, secretName, publicName, attached, findTest  *regexp.Regexp
	secretFlag, suspectFlag, loginFlag, scriptFlag, printer *regexp.Regexp
}

var shellPatterns = sync.OnceValue(func() *shellSyntax {
	re := regexp.MustCompile
	return &shellSyntax{
		word:         re(`(?s)(?:\\.?|'[^']*'?|"(?:\\.?|[^"\\])*"?|[^\s'"\\;&|()<>` + "`" + `])+`),
		token:        re(`[\w+-]{12,}`),
		random:       re(`[[:alnum:]]{24}|[[:xdigit:]]{12}|\d[[:alpha:]]+\d+[[:alpha:]]+\d|[a-z]\d+[A-Z]|[A-Z]\d+[a-z]`),
		plainWord:    re(`^(?:[\pL\d_./~:@*+,%${}\[\]-]*|!|\\;)$`),
		plainSegment: re(`^(?:[a-z_.-]*|v\d)$`),

		urlWithoutScheme: re(`^(?:[\w-]+\.)+[a-z]{2,}(?::\d+)?/`),
		url:              re(`(?s)^([\w+:.-]*://)(.*@)?([^/?#;]*)([^?#;]*)(.*)`),
		taskParameter:    re(`^(?:task|job|action|cmd|command|mode)=[a-z_.-]+$`),
		userinfo:         re(`(?s)^([\w.-]+[:/%]).*(@.*)$`),

		assignment: re(`(?s)^([\w.-]+)=(.+)$`),
		secretName: re(secretName),
		publicName: re(`^(?:-.*|\w*ENV|TZ|LANG|LC_\w+)$`),
		attached:   re(`(?s)^(-[pPH]|-[[:alpha:]]{0,3}?[uU][^:,%=]*[:,%]|-[adkw])(.+)$`),
		findTest:   re(`^-(?:print0?|path|prune|perm|delete|depth|[adkw][[:alpha:]]{1,4})$`),

		secretFlag:  re(`^(?:-[\w.-]*` + secretName + `[\w.-]*|-[[:alpha:]]{0,3}H|(?i:password|passwd|token|secret|auth|bearer))$`),
		suspectFlag: re(`^(?:-[[:alpha:]]{0,3}[pPakw])$`),
		loginFlag:   re(`^(?:-[[:alpha:]]{0,3}[uU]|--[\w-]*user|sqlplus|expdp|impdp)$`),
		scriptFlag:  re(`^(?:-[[:alpha:]]{0,3}c|--command)$`),
		printer:     re(`(?:^|/)(?:echo|printf|htpasswd)$`),
	}
})

// nextRole returns the role of the word that follows a word with the role r.
func (p *shellSyntax) nextRole(word string, r role) role {
	next := p.roleAfter(word)
	loginFollows := r == loginWord && next == anyWord && word[0] == '-' // as in sqlplus -s user/password
	if r == printedWord || loginFollows {
		return r
	}
	return next
}

func (p *shellSyntax) roleAfter(word string) role {
	switch {
	case p.printer.MatchString(word):
		return printedWord
	case p.secretFlag.MatchString(word):
		return secretWord
	case p.suspectFlag.MatchString(word):
		return suspectWord
	case p.loginFlag.MatchString(word):
		return loginWord
	case p.scriptFlag.MatchString(word):
		return scriptWord
	}
	return anyWord
}

// show returns what may be shown of a word.
func (p *shellSyntax) show(word string, r role) string {
	quote, text := cutQuotes(word)
	userEnd := strings.IndexAny(text, ":,%/")
	isValue := !strings.HasPrefix(text, "-") && !isLocation(text)
	switch {
	case r == printedWord, r == secretWord && !strings.HasPrefix(word, "--"), r == suspectWord && isValue:
		return hidden
	case r == scriptWord && quote != "":
		return quote + HideSecrets(strings.ReplaceAll(text, `\"`, `"`)) + quote
	case r == loginWord && isValue && userEnd >= 0:
		return p.showText(text[:userEnd]) + text[userEnd:userEnd+1] + hidden
	case quote != "" && !isLocation(text):
		return hidden
	}
	return quote + p.showText(text) + quote
}

// showText returns what may be shown of a word by its own form.
func (p *shellSyntax) showText(text string) string {
	if m := p.attached.FindStringSubmatch(text); m != nil && !p.findTest.MatchString(text) { // -pSECRET
		return m[1] + hidden
	}
	if m := p.assignment.FindStringSubmatch(text); m != nil {
		name, value := m[1], m[2]
		_, unquoted := cutQuotes(value)
		if p.secretName.MatchString(name) || !p.publicName.MatchString(name) && !isLocation(unquoted) {
			return name + "=" + hidden
		}
		return name + "=" + p.show(value, p.roleAfter(name))
	}
	if m := p.url.FindStringSubmatch(text); m != nil {
		return p.showURL(m[1], m[2], m[3], m[4], m[5])
	}
	if p.urlWithoutScheme.MatchString(text) {
		return strings.TrimPrefix(p.showText("http://"+text), "http://")
	}
	if m := p.userinfo.FindStringSubmatch(text); m != nil {
		text = m[1] + hidden + m[2]
	}
	if !p.plainWord.MatchString(text) {
		return hidden
	}
	return text
}

// showURL hides most of a path, where a webhook has its key. rest is what follows the path.
func (p *shellSyntax) showURL(scheme, user, host, path, rest string) string {
	if !p.plainWord.MatchString(host) || strings.ContainsAny(user, "?#") { // the "host" may be part of the query
		return scheme + hidden
	}

	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if !p.plainSegment.MatchString(segment) {
			segments[i] = hidden
		}
	}
	if user != "" {
		user = hidden + "@"
	}
	if rest != "" {
		rest = rest[:1] + p.showQuery(rest[1:])
	}
	return scheme + user + host + strings.Join(segments, "/") + rest
}

// showQuery hides all parameters except those that name a task with a plain word.
func (p *shellSyntax) showQuery(query string) string {
	parameters := strings.Split(query, "&")
	for i, parameter := range parameters {
		if !p.taskParameter.MatchString(parameter) {
			parameters[i] = hidden
		}
	}
	return strings.Join(slices.Compact(parameters), "&")
}

func (p *shellSyntax) hideIfRandom(token string) string {
	if p.random.MatchString(token) {
		return hidden
	}
	return token
}

// cutQuotes returns the quote that encloses a whole word, if any, and the text within.
func cutQuotes(word string) (quote, text string) {
	if last := len(word) - 1; last > 0 && (word[0] == '"' || word[0] == '\'') && word[last] == word[0] {
		return word[:1], word[1:last]
	}
	return "", word
}

// isLocation reports whether text is evidently a path, a pattern of file names or a URL.
func isLocation(text string) bool {
	return strings.HasPrefix(text, "/") || strings.HasPrefix(text, "./") || strings.HasPrefix(text, "*.") || strings.Contains(text, "://")
}
