package help

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"highlander/internal/base/release"
)

// WriteManPages writes the pages of root and of its visible commands and help topics.
func WriteManPages(root *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root.InitDefaultVersionFlag()
	return writeTree(root, dir)
}

// writeTree writes the page of a command, and every page that it lists under COMMANDS.
func writeTree(parent *cobra.Command, dir string) error {
	for _, cmd := range DocumentedCommands(parent) {
		if err := writeTree(cmd, dir); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, manName(parent)+".1"), []byte(manPage(parent)), 0o644)
}

// DocumentedCommands returns the visible subcommands and the help topics of a command.
func DocumentedCommands(parent *cobra.Command) []*cobra.Command {
	var commands []*cobra.Command
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() || cmd.IsAdditionalHelpTopicCommand() {
			commands = append(commands, cmd)
		}
	}
	return commands
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage returns the help of a command in the format of man(7).
func manPage(cmd *cobra.Command) string {
	page := fmt.Sprintf(".TH %s 1 \"\" \"Highlander %s\"\n", strings.ToUpper(manName(cmd)), release.Name())
	page += ".nh\n.ad l\n" // hyphenation and justification would break up flags and URLs
	section := func(title, body string) {
		if body != "" {
			page += ".SH " + title + "\n" + body
		}
	}

	section("NAME", roff(manName(cmd)+" - "+cmd.Short))
	if cmd.Runnable() {
		section("SYNOPSIS", roff(cmd.UseLine()))
	}
	section("DESCRIPTION", manParagraphs(cmd.Long))
	section("COMMANDS", manCommands(cmd))
	section("OPTIONS", manFlags(FlagGroups(cmd)))
	section("EXAMPLES", manParagraphs(cmd.Example))
	if cmd.HasParent() {
		section("SEE ALSO", ".BR "+cmd.Root().Name()+" (1)\n")
	}
	return page
}

func manParagraphs(text string) string {
	var body strings.Builder
	for _, paragraph := range Paragraphs(text) {
		switch {
		case paragraph.Heading != "":
			body.WriteString(".SS " + roff(paragraph.Heading))
		case paragraph.List != nil:
			body.WriteString(manList(paragraph.List))
		case paragraph.Code != "":
			body.WriteString(".PP\n.nf\n" + roff(paragraph.Code) + ".fi\n")
		default:
			body.WriteString(".PP\n" + roff(paragraph.Prose))
		}
	}
	return body.String()
}

func manCommands(parent *cobra.Command) string {
	var body strings.Builder
	for _, cmd := range DocumentedCommands(parent) {
		body.WriteString(".TP\n.BR " + manName(cmd) + " (1)\n" + roff(cmd.Short))
	}
	return body.String()
}

func manFlags(groups []Group) string {
	var body strings.Builder
	for _, group := range groups {
		if len(groups) > 1 {
			body.WriteString(".SS " + roff(group.Title))
		}
		body.WriteString(manList(group.Items))
	}
	return body.String()
}

func manList(items []Item) string {
	var body strings.Builder
	for _, item := range items {
		body.WriteString(".TP\n.B " + roff(item.Term) + roff(item.Description))
	}
	return body.String()
}

// roffEscapes keeps roff from interpreting a character, or from replacing it with a
// typographic one that a shell would not accept.
var roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`)

// roff returns text as complete lines that roff prints literally.
func roff(text string) string {
	var lines strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, ".") {
			lines.WriteString(`\&`)
		}
		lines.WriteString(roffEscapes.Replace(strings.TrimSuffix(line, "\n")) + "\n")
	}
	return lines.String()
}
