package safeerr

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Command returns what others may see of a shell command: each program, the last part of each path,
// and the lower-case words before a program's first option. An ellipsis stands for everything else.
//
// It lists what is allowed, because any program may take a secret in a way of its own. A secret that
// has an allowed form, as in "./backup hunter", is shown.
func Command(command string) string {
	syntax := shellPatterns()
	var shown []string
	allowed := syntax.program
	for _, token := range syntax.token.FindAllString(command, -1) {
		word, text := unquote.Replace(token), mark
		if allowed.MatchString(word) {
			text = path.Base(word)
		}

		switch {
		case slices.Contains([]string{"&&", "||", "|", ";", "&"}, token):
			text, allowed = token, syntax.program
		case strings.HasPrefix(word, "-"):
			allowed = syntax.afterOption
		case allowed == syntax.program && !strings.Contains(word, "="): // variables may precede the program
			allowed = syntax.beforeOption
		}
		shown = append(shown, text)
	}
	return strings.Join(slices.CompactFunc(shown, func(a, b string) bool { return a == mark && b == mark }), " ")
}

var unquote = strings.NewReplacer(`"`, "", "'", "")

// shellSyntax only approximates the syntax of the shell, which is enough for text that is never run.
type shellSyntax struct {
	token                              *regexp.Regexp // a comment, an operator, a redirection with its target, or a word
	program, beforeOption, afterOption *regexp.Regexp // the words that are shown in each position
}

var shellPatterns = sync.OnceValue(func() shellSyntax {
	const (
		quoted       = `\\.|'[^']*'?|"(?:\\.|[^"\\])*"?`
		substitution = `[$<]\((?:\([^)]*\)|[^)])*\)?|` + "`[^`]*`?"
		// An ampersand within a word is more likely part of an unquoted URL than the end of a command.
		word = `(?:&?(?:` + quoted + `|` + substitution + `|[^\s;&|()<>]))+`

		name = `[\pL\d_.*${}-]+`
		// Other words with a slash may be a URL without a scheme, or a key in base64.
		rootedPath = `(?:\.\.?|~\w*|\$\w+|\$\{\w+\})?(?:/` + name + `)+/?`
		// A lower-case word may follow folders, as in bin/console. With a dot, a folder could be a host.
		lowerCase = `(?:[a-z\d][a-z\d_-]*/)*\p{Ll}[\p{Ll}_.:-]*`
	)
	pathOr := func(other string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + rootedPath + `|` + other + `)$`) }
	return shellSyntax{
		token:        regexp.MustCompile(`#.*|&&|\|\||` + word + `|&?[<>]+\s*` + word + `|[;&|]`),
		program:      pathOr(`\[|(?:` + name + `/)*` + name),
		beforeOption: pathOr(lowerCase),
		afterOption:  regexp.MustCompile(`^` + rootedPath + `$`),
	}
})
