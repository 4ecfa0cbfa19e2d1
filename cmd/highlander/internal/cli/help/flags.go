package help

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// heading names the flags that are listed together, in their order.
type heading struct {
	title string
	flags []string
}

// headings group the flags that are not among a command's usual flags.
var headings = []heading{
	{"Jobs", []string{"schedule", "system", "timeout", "overlap", "max-runs", "max-late"}},
	{"Retries", []string{"retries", "retry-delay", "rerun"}},
	{"Exiting", []string{"when-done", "conflict-exit-code", "stop-exit-code"}},
	{"Stopping", []string{"drain", "shutdown", "stop-signal", "signal-main"}},
	{"Health checks", []string{"health-url", "health-cmd", "health-interval", "health-timeout", "health-retries", "health-start-period"}},
	{"Restarts", []string{"restart", "max-restarts", "backoff"}},
	{"Choice of host", []string{"priority", "preempt-after", "revision", "only-if", "only-if-interval", "only-if-timeout", "spread"}},
	{"HTTP", []string{"http", "allow-host", "service"}},
	{"Output", []string{"private-output", "raw-output", "log-format", "log-level", "events"}},
	{"Alerts", []string{"notify", "on-failure", "on-recovery"}},
}

const usualFlagsKey = "usual-flags"

// UsualFlags returns the annotations of a command that has too many flags for one list. Its help
// begins with the named flags, and groups the others under headings.
func UsualFlags(names ...string) map[string]string {
	return map[string]string{usualFlagsKey: strings.Join(names, " ")}
}

// Group is a list with a title.
type Group struct {
	Title string
	Items []Item
}

// FlagGroups returns the visible flags of a command, with the usual flags as the first group.
func FlagGroups(cmd *cobra.Command) (groups []Group) {
	var all []string
	unlisted := map[string]*pflag.Flag{}
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden && flag.Name != "help" {
			all = append(all, flag.Name)
			unlisted[flag.Name] = flag
		}
	})

	layout := []heading{{"Flags", all}}
	if usual := strings.Fields(cmd.Annotations[usualFlagsKey]); len(usual) > 0 {
		layout = slices.Concat([]heading{{"Usual flags", usual}}, headings, []heading{{"Other flags", all}})
	}
	for _, h := range layout {
		group := Group{Title: h.title}
		for _, name := range h.flags {
			if flag := unlisted[name]; flag != nil {
				group.Items = append(group.Items, flagItem(flag))
				delete(unlisted, name)
			}
		}
		if len(group.Items) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}

func flagItem(flag *pflag.Flag) Item {
	value, usage := pflag.UnquoteUsage(flag)
	if value == "int" {
		value = "N"
	}
	term := strings.TrimSpace("--" + flag.Name + " " + strings.ToUpper(value))
	if flag.Shorthand != "" {
		term = "-" + flag.Shorthand + ", " + term
	}
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, flag.DefValue) {
		usage += " (default " + flag.DefValue + ")"
	}
	return Item{term, usage}
}
