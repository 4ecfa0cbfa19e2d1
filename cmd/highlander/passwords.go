package main

import (
	"regexp"
	"strconv"
	"strings"
)

// passwordsInURL capture the text before a password, and the password.
var passwordsInURL = []*regexp.Regexp{
	regexp.MustCompile(`(://[^:/]*:)(.+)@`),
	regexp.MustCompile(`([?&]\w*password=)([^&]+)`),
}

// hidePasswords removes the passwords of the URLs among args from an error. Errors about a command
// line repeat the argument, which may be a URL that has lost its --cluster.
func hidePasswords(text string, args []string) string {
	for _, arg := range args {
		for _, pattern := range passwordsInURL {
			for _, match := range pattern.FindAllStringSubmatch(arg, -1) {
				before, password := match[1], match[2]
				quoted := strconv.Quote(password)
				text = strings.NewReplacer(before+password, before+"xxxxx", before+quoted[1:len(quoted)-1], before+"xxxxx").Replace(text)
			}
		}
	}
	return text
}
