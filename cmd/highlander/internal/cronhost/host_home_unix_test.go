//go:build unix

package cronhost

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/crontab"
)

func TestCommandThatDeletesByARelativePathIsRecognized(t *testing.T) {
	for command, want := range map[string]string{
		"find tmp -mtime +7 -delete":                     "tmp",
		`find "my tmp" -exec rm {} +`:                    "my tmp",
		"find -L /srv tmp -delete":                       "tmp",
		"find -name '*.log' -delete":                     ".",
		"/bin/rm -r backup":                              "backup",
		"rm -f /tmp/a *.log":                             "*.log",
		`rm -r "old/$DAY"`:                               "old/$DAY",
		"sudo -u app nice rm -r tmp":                     "tmp",
		"flock /run/lock/a -c 'rm -r tmp'":               "tmp",
		"bash -lc 'true && rm -r tmp'":                   "tmp",
		"if true; then rm old; fi":                       "old",
		"(cd /srv && rm -r a); (rm -r cache)":            "cache",
		"tar czf /a.tgz logs && rm -r logs":              "logs",
		"gzip -k *.log && rm *.log":                      "*.log",
		"rsync -a --delete data /mirror":                 "data",
		"[ -f data.db ] && rm data.db":                   "data.db",
		"cd site; rm -r cache":                           "cache",
		"ssh db true; rm -r tmp":                         "tmp",
		"find tmp -print0 | xargs -0 rm -f":              "tmp",
		"ls -t | tail -n +8 | xargs rm":                  ".",
		"rsync --delete -e ssh data/ backup:/data":       "data/",
		"rsync -a --delete-after /srv/data/ mirror/data": "mirror/data",

		"./backup.sh >> cron.log":                                 "",
		"tar --directory=/srv -czf /backup/srv.tgz .":             "",
		"find tmp -name '*.log' | wc -l; find /tmp | xargs rm":    "",
		"find /srv -name tmp -execdir rm old {} +":                "",
		"find /srv -type f | xargs -I{} rm {}":                    "",
		"rm -f /tmp/a ~/b $DIR/c \"$(mktemp)\" `pwd`/d 2>err.log": "",
		"rsync -a data/ backup:/data":                             "",
		"rsync -aze ssh --delete --exclude tmp /srv/ backup:data": "",
		"cd /srv && find tmp -delete":                             "",
		"dump >a.sql && upload && rm -f a.sql":                    "",
		"dump >./a.sql && rm a.sql":                               "",
		"pg_dump --file=a.sql db && rm ./a.sql":                   "",
		"tar czf a.tgz /srv && scp a.tgz b: && rm a.tgz":          "",
		"rsync -a --delete --modify-window 1 /srv/ /mnt/":         "",
		"pushd /tmp && (rm -rf x) && rm -r y":                     "",
		"rm -rf {/tmp/a,/tmp/b}":                                  "",
		"env -C /srv rm -r tmp; sudo -iu app rm -r tmp":           "",
		"cd; rm -r tmp":                       "",
		`cd "$APP" && cd site && rm -r cache`: "",
		"ssh db rm -r tmp":                    "",
		"ssh db sh -c 'rm -r tmp'":            "",
		"docker exec web rm -r tmp":           "",
		"docker rm old; git rm a # rm b":      "",
		"rm -r tmp; echo 'unclosed":           "",
	} {
		if got := deletedRelativePath(command); got != want {
			t.Errorf("%s: the path is %q, want %q", command, got, want)
		}
	}
}

func TestDeletionNeedsADirectoryUnlessHighlanderStartsInTheHome(t *testing.T) {
	app, home := t.TempDir()+"/my 100% app", t.TempDir()
	must(t, os.Mkdir(app, 0o700))
	must(t, os.Symlink(app, home+"/link"))
	t.Chdir(app)
	workdir.Init(app)
	t.Cleanup(func() { workdir.Init("") })

	const command = "find tmp -delete"
	t.Setenv("HOME", home+"/missing") // the verdict needs no file
	remedy := "cd '" + strings.Replace(app, "%", `\%`, 1) + "' &&"
	if err := fmt.Sprint(checkWorkDir(crontab.Entry{Line: 3, Command: command})); !strings.HasPrefix(err, `line 3: it deletes by the relative path "tmp"`) || !strings.HasSuffix(err, remedy) {
		t.Errorf("the error is %s", err)
	}

	must(t, checkWorkDir(crontab.Entry{Command: command, Env: []string{"HOME=" + app}}))
	must(t, checkWorkDir(crontab.Entry{Command: command, User: "root"}))
	for _, home := range []string{"/", app, app + "/", home + "/link"} {
		t.Setenv("HOME", home)
		must(t, checkWorkDir(crontab.Entry{Command: command}))
	}
}
