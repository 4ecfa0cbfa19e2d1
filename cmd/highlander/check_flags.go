package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"strings"

	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/node"
)

// checkFlags are the flags for health and eligibility checks.
type checkFlags struct{ node.CheckConfig }

// add adds the flags. Their help names what is checked, and the consequence of failed health checks.
func (f *checkFlags) add(set *pflag.FlagSet, subject, consequence string) {
	set.String("health-cmd", "", "shell `COMMAND` that exits with 0 while "+subject+" is healthy; "+consequence)
	set.String("health-url", "", "`URL` that answers GET with a status below 400 while "+subject+" is healthy")
	set.DurationVar(&f.Health.Interval, "health-interval", highlander.DefaultHealthInterval, "time between health checks")
	set.DurationVar(&f.Health.Timeout, "health-timeout", highlander.DefaultHealthTimeout, "time after which a health check has failed")
	set.IntVar(&f.Health.Retries, "health-retries", highlander.DefaultHealthRetries, "consecutive failed checks that make "+subject+" unhealthy")
	set.DurationVar(&f.Health.StartPeriod, "health-start-period", 0, "time after the start in which failed checks do not count, until one has passed")

	set.String("only-if", "", "wait for the id only while this shell `COMMAND` exits with 0")
	set.DurationVar(&f.OnlyIf.Interval, "only-if-interval", highlander.DefaultEligibilityInterval, "time between runs of --only-if")
	set.DurationVar(&f.OnlyIf.Timeout, "only-if-timeout", highlander.DefaultEligibilityTimeout, "time after which --only-if has failed")
}

func (f *checkFlags) parse(set *pflag.FlagSet) (err error) {
	if f.HealthArgs, err = parseCheckCommand(set.Lookup("health-cmd")); err != nil {
		return err
	}
	if f.HealthURL, err = parseCheckURL(set.Lookup("health-url")); err != nil {
		return err
	}
	if f.OnlyIfArgs, err = parseCheckCommand(set.Lookup("only-if")); err != nil {
		return err
	}

	for _, name := range []string{"health-interval", "health-timeout", "health-retries", "health-start-period"} {
		if set.Changed(name) && f.HealthArgs == nil && f.HealthURL == nil {
			return cli.UsageErrorf("--%s has no effect without --health-cmd or --health-url", name)
		}
	}
	for _, name := range []string{"only-if-interval", "only-if-timeout"} {
		if set.Changed(name) && f.OnlyIfArgs == nil {
			return cli.UsageErrorf("--%s has no effect without --only-if", name)
		}
	}
	return nil
}

// parseCheckCommand returns the arguments of a check. As in a Dockerfile, text is run by the
// shell, and a JSON array directly, for images that have no shell.
func parseCheckCommand(flag *pflag.Flag) ([]string, error) {
	if !flag.Changed {
		return nil, nil
	}
	text := strings.TrimSpace(flag.Value.String())
	var args []string
	if json.Unmarshal([]byte(text), &args) != nil {
		args = []string{"/bin/sh", "-c", text}
	}
	if text == "" || len(args) == 0 {
		return nil, cli.UsageErrorf("--%s is empty; give a command, or leave the flag out", flag.Name)
	}
	if args[0] == "/bin/sh" {
		if _, err := exec.LookPath(args[0]); err != nil {
			return nil, cli.UsageErrorf(`--%s needs /bin/sh, which is missing; write it as a JSON array, as in ["PROGRAM", "ARG"]`, flag.Name)
		}
	}
	return args, nil
}

// parseCheckURL parses an HTTP URL, whose scheme may be left out, as with curl.
func parseCheckURL(flag *pflag.Flag) (*url.URL, error) {
	if !flag.Changed {
		return nil, nil
	}
	const allowed = "a URL such as http://localhost:8080/healthz is allowed"
	text := strings.TrimSpace(flag.Value.String())
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}

	// The errors do not show the URL, which may have a password in it.
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return nil, cli.UsageErrorf("--%s cannot be parsed; %s", flag.Name, allowed)
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, cli.UsageErrorf("--%s has the scheme %q; %s", flag.Name, u.Scheme, allowed)
	case u.Host == "":
		return nil, cli.UsageErrorf("--%s has no host; %s", flag.Name, allowed)
	}
	return u, nil
}

func addOnFailureFlag(set *pflag.FlagSet, when string) {
	set.String("on-failure", "", fmt.Sprintf("shell `COMMAND` that runs on one node when %s, for up to %v; HIGHLANDER_MESSAGE says what has happened", when, node.AlarmTimeout))
}
