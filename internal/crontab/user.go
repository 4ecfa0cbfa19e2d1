package crontab

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file decides whether a crontab has a user column. All hosts must reach the same decision, so
// it uses fixed lists of names, and never PATH or the user database. Changing a list changes how
// existing crontabs are read. Changing certainUsers also changes the ids of their jobs.

var (
	certainUsers = strings.Fields("root www-data nobody daemon apache ubuntu ec2-user")

	// serviceUsers are accounts of services and distributions. A program with such a name does not
	// take a command as its argument, so if a known program or a path follows the name, the name is
	// certainly a user.
	serviceUsers = strings.Fields("centos debian jenkins munin nagios pi postgres tomcat vagrant www wwwrun zabbix")

	// likelyUsers are common names of accounts, but could also be the names of someone's programs.
	likelyUsers = strings.Fields("admin app application deploy deployer django forge http user web webapp")

	// usersAndPrograms are common names of both accounts and programs.
	usersAndPrograms = strings.Fields("backup git mail mysql nginx node sync")

	// programs are common first words of a command, and are not accounts. They are listed without
	// version numbers: python also stands for python3.12.
	programs = strings.Fields(`. : [ [[ { alias builtin case cd command declare echo eval exec exit export
		false for function if kill let printf pwd read set source test time trap true type ulimit umask
		unset until wait while
		ash bash busybox dash ksh sh zsh
		bun bundle composer deno dotnet drush go java make npm npx perl php pipenv pnpm poetry python
		rails rake ruby uv wp yarn
		chronic chroot chrt cronic doas env envdir flock gosu ionice nice nohup run-one run-parts runuser
		setsid su su-exec sudo systemd-cat taskset timeout with-contenv xargs
		awk cat chmod chown cp date df du find grep gzip ln logger logrotate ls mkdir mv pgrep pkill rm sed
		sleep tail tar tee touch truncate
		apt apt-get aws certbot curl docker docker-compose kubectl mysqldump pg_dump psql rclone restic
		rsync scp service sqlite ssh systemctl wget`)
)

var (
	userName   = regexp.MustCompile(`^\w[\w.@-]*\$?$`)
	scriptName = regexp.MustCompile(`\.(sh|bash|py|php|pl|rb|js)$`)

	// argument matches text that can follow a program's name but cannot begin a command, such as an
	// option or a redirection.
	argument = regexp.MustCompile(`^([-+<>|&;#]|\d+[<>]|\d+(\s|$)|\w+://)`)

	// shellSyntax matches text that can begin a shell command, but makes no sense as the arguments
	// of a program, such as "cd /srv &&". The word before such text must be a user.
	shellSyntax = regexp.MustCompile(`^(cd\s+\S+\s*(&&|;)|\[\[?\s+(!\s+)?(-[a-zA-Z]\s|["$])|if\s.*;\s*then\s|test\s+-[a-z]\s+/\S*\s+(&&|\|\||-a)\s|command\s+-v\s|\([^)])`)
)

// firstWord says how likely it is that the word after a schedule is a user name. The examples show
// the text after the schedule.
type firstWord int

const (
	notUser         firstWord = iota // e.g. "./report", "php artisan", "report --all"
	probablyProgram                  // e.g. "git pull"
	unknownWord                      // e.g. "shop sweep"
	perhapsUser                      // e.g. "shop /srv/sweep", "deploy sweep"
	probablyUser                     // e.g. "deploy /srv/sweep"
	certainlyUser                    // e.g. "root sweep", "shop cd /srv && ./sweep"
)

func classifyFirstWord(text string) firstWord {
	first, rest := cutWord(text)
	second, _ := cutWord(rest)
	isPath := strings.Contains(second, "/")

	switch {
	case first == "root":
		return certainlyUser
	case rest == "" || !userName.MatchString(first) || scriptName.MatchString(first) || IsCommonProgram(first) || argument.MatchString(rest):
		return notUser
	case slices.Contains(certainUsers, first) || shellSyntax.MatchString(rest):
		return certainlyUser
	}

	// The listed words do not count as programs here, because they are also common as subcommands,
	// as in "shop exec" and "shop test".
	isProgram := IsCommonProgram(second) && !slices.Contains([]string{"exec", "export", "test", "set", "service"}, second) || second == "node"
	isCommand := isProgram || isPath

	switch {
	case slices.Contains(serviceUsers, first) && isCommand:
		return certainlyUser
	case slices.Contains(likelyUsers, first) && isCommand:
		return probablyUser
	case slices.Contains(serviceUsers, first), slices.Contains(likelyUsers, first), first == second:
		return perhapsUser
	case slices.Contains(usersAndPrograms, first):
		return classifyUserOrProgram(first, isProgram, isPath)
	case isCommand:
		return perhapsUser
	}
	return unknownWord
}

// classifyUserOrProgram classifies a name from usersAndPrograms by whether the next word is a known
// program or a path.
func classifyUserOrProgram(name string, beforeProgram, beforePath bool) firstWord {
	switch {
	case beforeProgram:
		return probablyUser
	case !beforePath || name == "node":
		return probablyProgram
	case name == "git" || name == "mysql" || name == "nginx": // as programs, these never take a path as their first argument
		return probablyUser
	}
	return perhapsUser
}

// IsCommonProgram reports whether a word is in a fixed list of programs with which commands often begin.
func IsCommonProgram(word string) bool {
	return slices.Contains(programs, word) || slices.Contains(programs, strings.TrimRight(word, "0123456789.-"))
}

// AskForSystem ends an error about a crontab that may or may not have a user column.
const AskForSystem = "say whether the file has a user column with --system or --system=false"

// cutUserColumns decides once for all files whether they have a user column, and cuts it off. A file that shows
// none, beside a file that has one, is an error. Its users may be named like programs, such as restic, and those
// programs would then run as highlander's own user.
func cutUserColumns(parsers []*parser, opts Options) {
	var with *parser
	var without []*parser
	for _, p := range parsers {
		switch {
		case len(p.Entries) == 0:
		case p.hasUserColumn(opts):
			p.cutUserColumn()
			with = cmp.Or(with, p)
		default:
			without = append(without, p)
		}
	}
	for _, p := range without {
		if with != nil {
			p.fail(p.Entries[0].Line, fmt.Errorf("user: it seems to be missing, while %s has a user column; add it to each line, or give --system if the lines have one", path.Base(with.path)))
		}
	}
}

// hasUserColumn reports whether the file has a user column, judging by all of its entries. It
// records an error for a line that is ambiguous or contradicts the others.
func (p *parser) hasUserColumn(opts Options) bool {
	if opts.System != nil {
		return *opts.System
	}
	byKind := map[firstWord][]Entry{}
	for _, e := range p.Entries {
		kind := classifyFirstWord(e.Command)
		byKind[kind] = append(byKind[kind], e)
	}
	has := func(kind firstWord) bool { return len(byKind[kind]) > 0 }

	switch {
	case has(certainlyUser):
		for _, e := range byKind[notUser] {
			p.fail(e.Line, fmt.Errorf("user: it seems to be missing, while line %d has one; "+
				"add it, or %s", byKind[certainlyUser][0].Line, AskForSystem))
		}
		return true

	// If a line clearly has no user, the file has no user column even if its path is that of a
	// system crontab, because containers often keep such a crontab in /etc/cron.d.
	case has(notUser):
		return false

	case isSystemPath(p.path):
		return has(probablyUser) || !has(probablyProgram) && has(perhapsUser)

	case has(probablyUser):
		e := byKind[probablyUser][0]
		first, _ := cutWord(e.Command)
		p.fail(e.Line, fmt.Errorf("%.40q may be a user or a program; %s", first, AskForSystem))
	}
	return false
}

// isSystemPath reports whether file is /etc/crontab or in /etc/cron.d. It also accepts those paths
// below another directory, as in the source tree of a package.
func isSystemPath(file string) bool {
	return strings.HasSuffix(file, "/etc/crontab") || strings.HasSuffix(path.Dir(file), "/etc/cron.d")
}

// cutUserColumn moves the first word of each command to Entry.User.
func (p *parser) cutUserColumn() {
	for i := range p.Entries {
		e := &p.Entries[i]
		e.User, e.Command = cutWord(e.Command)
		switch {
		// The error does not quote the word, because it may be an assignment that contains a
		// secret.
		case !userName.MatchString(e.User):
			p.fail(e.Line, errors.New("user: a name such as www-data is required between the schedule and the command of a system crontab"))
		case isMissing(e.Command):
			p.fail(e.Line, fmt.Errorf("command: it is missing; write it after the user %.40q", e.User))
		}
	}
}
