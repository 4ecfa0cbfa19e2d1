package cron

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	userName = regexp.MustCompile(`^[a-z_][a-z0-9_.-]*$`)

	// commonUsers are recognized even where they have no account, as in a container.
	commonUsers = []string{"root", "www-data", "nobody", "daemon", "apache", "ubuntu", "ec2-user"}

	shellWords = strings.Fields(`. : [ [[ { alias builtin case cd command declare echo eval exec exit
		export false for function if kill let printf pwd read set source test time trap true type ulimit
		umask unset until wait while`)
)

// checkUserColumn refuses a command whose first word is no program, but the user of a system
// crontab: a known user, or any name that a program follows. path is the crontab's PATH.
func checkUserColumn(command, path string) error {
	first, rest := cutWord(command)
	second, _ := cutWord(rest)
	if second == "" || !userName.MatchString(first) {
		return nil
	}
	if first != "root" && (isProgram(first, path) || !isUser(first) && !isProgram(second, path)) {
		return nil
	}
	if !isUser(first) { // as likely a program that is missing, as in "bundle exec rake"
		return fmt.Errorf("command: %.40q is no program here; if it is the user column of a system crontab, "+
			"remove that column; otherwise install it, or set PATH above this line", first)
	}
	return fmt.Errorf("command: %.40q is no program here, and looks like the user column of a system crontab; "+
		"remove that column, as jobs run as the user who starts highlander", first)
}

func isUser(name string) bool {
	if slices.Contains(commonUsers, name) {
		return true
	}
	_, err := user.Lookup(name)
	return err == nil
}

func isProgram(word, path string) bool {
	isExecutable := func(file string) bool {
		_, err := exec.LookPath(file)
		return err == nil
	}
	if strings.Contains(word, "/") {
		return isExecutable(word)
	}
	return slices.Contains(shellWords, word) || slices.ContainsFunc(
		filepath.SplitList(cmp.Or(path, os.Getenv("PATH"))),
		func(dir string) bool { return isExecutable(filepath.Join(dir, word)) })
}
