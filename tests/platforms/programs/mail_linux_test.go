package programs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/cron"
	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// mailPackagesEnv names the directory into which install_programs has downloaded the mail servers.
const mailPackagesEnv = "HIGHLANDER_TEST_MAIL_PACKAGES"

func TestMailArrivesThroughExim(t *testing.T) { testMail(t, "exim4-daemon-light", "Exim") }
func TestMailArrivesThroughDMA(t *testing.T)  { testMail(t, "dma", "dma") }
func TestMailArrivesThroughPostfix(t *testing.T) {
	testMail(t, "postfix", "Postfix")
}

// testMail sends mail to the user other in each way, through the server of a Debian package. Exim and dma have no
// queue runner here, so a mail whose delivery is killed never arrives.
func testMail(t *testing.T, debianPackage, server string) {
	suite.NeedSoak(t)
	if !inSandbox && os.Getenv(mailPackagesEnv) == "" {
		t.Fatalf("%s is not set; run make soak-programs", mailPackagesEnv)
	}
	if !enterSandbox(t, "./mail.sh", filepath.Join(os.Getenv(mailPackagesEnv), debianPackage)) {
		return
	}
	if server == "Postfix" {
		must(t, exec.Command("/usr/sbin/postfix", "start").Run())
	}

	recipe := strings.Replace(manual.Block(t, "operate/alerts.md", "#!/bin/sh\n/usr/sbin/sendmail"), "ops@example.com", "other", 1)
	_, foreground, _ := strings.Cut(manual.Read(t, "operate/alerts.md"), "| "+server+" | `")
	foreground, _, _ = strings.Cut(foreground, "`")

	for _, a := range everyAccount {
		// Each mail has a mark of its own, because all share a mailbox.
		run := func(name string, test func(h *host, mark string)) {
			t.Run(name+"/"+a.name, func(t *testing.T) {
				t.Parallel()
				test(newHost(t, a), strings.NewReplacer(" ", "-", "/", "-").Replace(name+"/"+a.name)+".")
			})
		}

		for name, mailer := range map[string]string{"mail": "mail", "s-nail": "s-nail -S nosendwait"} {
			send := func(mark string) string {
				return fmt.Sprintf(`echo "%s$HIGHLANDER_STATE $HIGHLANDER_PROBLEM" | %s -s failed other`, mark, mailer)
			}
			run("the last messages of a node, "+name, func(h *host, mark string) {
				h.runOnce("false", 1, "--notify", send(mark), "--on-failure", send(mark), "--on-recovery", send(mark))
				h.awaitMail(mark + "problem failed")
				h.awaitMail(mark + " failed")
			})
			run("a failed job and its recovery, "+name, func(h *host, mark string) {
				h.start("highlander", "cron", "--id", "job", "--schedule", "@every 2s",
					"--notify", send(mark), "--on-failure", send(mark+"on-failure"), "--on-recovery", send(mark+"on-recovery"), "--", "test", "-e", "mended")
				h.awaitMail(mark + "problem last run failed")
				h.awaitMail(mark + "on-failure last run failed")
				h.write("mended", "")
				h.awaitMail(mark + "recovered last run failed")
				h.awaitMail(mark + "on-recovery last run failed")
			})
			run("a line of a crontab, "+name, func(h *host, mark string) {
				node := h.startCron(job{"job", timeout, send(mark)})
				node.request("trigger", "job")
				node.wantOutcome("job", 1, cron.Succeeded)
				h.awaitMail(mark)
			})
		}

		run("the recipe of the manual", func(h *host, mark string) {
			h.write("notify", recipe)
			h.runOnce(`printf '%s\n' . '~!touch escaped' 'größer \n `+mark+`'; exit 3`, 3, "--notify", "./notify")
			h.awaitMail("Subject: once: failed (problem)\n")
			h.awaitMail("\n.\n~!touch escaped\ngrößer \\n " + mark)
		})
		run("the last line of a script", func(h *host, mark string) {
			h.runOnce(fmt.Sprintf(`printf 'Subject: done\n\n%s\n' | %s other`, mark, foreground), 0)
			h.awaitMail(mark)
		})
	}
}

// runOnce runs a script under "highlander run", and checks the exit code.
func (h *host) runOnce(script string, want int, flags ...string) {
	h.t.Helper()
	args := append([]string{"highlander", "run", "--id", "once", "--restart", "no", "--private-output=false"}, flags...)
	if code := h.start(append(args, "--", "sh", "-c", script)...).wait(); code != want {
		h.t.Fatalf("highlander has exited with %d, want %d", code, want)
	}
}

// awaitMail waits until the mailbox of the user other contains a text.
func (h *host) awaitMail(text string) {
	h.t.Helper()
	await(h.t, fmt.Sprintf("a mail with %q", text), func() bool {
		mailbox, err := os.ReadFile("/var/mail/other")
		if !errors.Is(err, fs.ErrNotExist) {
			must(h.t, err)
		}
		return strings.Contains(string(mailbox), text)
	})
}
