package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli/help"
)

var update = flag.Bool("update", false, "rewrite the pages of docs/reference that are generated from the help")

const updateCommand = "go test ./cmd/highlander -run TestReferenceMatchesTheHelp -update"

func TestReferenceMatchesTheHelp(t *testing.T) {
	const notice = "<!-- Generated from the help texts in cmd/highlander. Do not edit this page: change the help, and run\n     " +
		updateCommand + " -->\n\n"
	for name, page := range map[string]string{"commands.md": commandsPage(), "urls.md": urlsPage()} {
		path, want := filepath.Join("../../docs/reference", name), notice+strings.TrimSpace(page)+"\n"
		if *update {
			must(t, os.WriteFile(path, []byte(want), 0o644))
		}
		got, err := os.ReadFile(path)
		must(t, err)
		if strings.ReplaceAll(string(got), "\r\n", "\n") != want { // Git may convert line ends on Windows
			t.Errorf("docs/reference/%s differs from the help; run: %s", name, updateCommand)
		}
	}
}

func urlsPage() string {
	return "# Cluster URLs\n\nThis page is the text of `highlander help clusters`. " +
		"To choose a kind of cluster, see [clusters](../clusters/README.md).\n\n" + markdown(clustersHelp, "##")
}

// sharedSections removes the sections that several commands have. messages.md and process.md cover them.
var sharedSections = strings.NewReplacer("\n\n"+notifyHelp, "", "\n\n"+commandHelp, "")

func commandsPage() string {
	root := newRootCommand()
	commands := inReadingOrder(root)

	var page strings.Builder
	page.WriteString("# Commands\n\nThis page is the text of `highlander help COMMAND`, except for what other pages cover: " +
		"[cluster URLs](urls.md), [messages](messages.md), and [exit codes, signals and the environment](process.md).\n\n" +
		"| command | purpose |\n| --- | --- |\n")
	for _, cmd := range commands {
		page.WriteString("| " + linkTo(cmd) + " | " + cmd.Short + " |\n")
	}
	page.WriteString("\n`highlander --version` prints the release, and `highlander completion SHELL` prints a completion script " +
		"for bash, fish, powershell or zsh.\n\n")

	described := map[help.Item]*cobra.Command{}
	for _, cmd := range commands {
		page.WriteString("## " + cmd.CommandPath() + "\n\n" + codeBlock("text", cmd.UseLine()))
		page.WriteString("Examples:\n\n" + codeBlock("sh", cmd.Example))
		page.WriteString(flagLists(cmd, described))
		page.WriteString(markdown(sharedSections.Replace(cmd.Long), "###"))
	}
	return page.String()
}

// inReadingOrder returns the visible commands below parent.
func inReadingOrder(parent *cobra.Command) (commands []*cobra.Command) {
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() {
			commands = append(append(commands, cmd), inReadingOrder(cmd)...)
		}
	}
	return commands
}

func linkTo(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
}

// shortDescription is the length below which a flag is described again, because a link would save nothing.
const shortDescription = 20

// flagLists describes the flags of a command by group. Flags that an earlier command has too are only
// named, after the groups, with a link to that command. described has the first command for each item.
func flagLists(cmd *cobra.Command, described map[help.Item]*cobra.Command) string {
	var lists strings.Builder
	var sources []*cobra.Command
	shared := map[*cobra.Command][]string{}
	for _, group := range help.FlagGroups(cmd) {
		var list strings.Builder
		for _, item := range group.Items {
			source := described[item]
			if source == nil || len(item.Description) < shortDescription {
				described[item] = cmd
				list.WriteString(listItem(item))
				continue
			}
			if shared[source] == nil {
				sources = append(sources, source)
			}
			shared[source] = append(shared[source], "`"+strings.Fields(item.Term)[0]+"`")
		}
		if list.Len() > 0 {
			lists.WriteString(group.Title + ":\n\n" + list.String() + "\n")
		}
	}
	for _, source := range sources {
		lists.WriteString("Flags shared with " + linkTo(source) + ": " + strings.Join(shared[source], ", ") + ".\n\n")
	}
	return lists.String()
}

func listItem(item help.Item) string {
	return "- `" + item.Term + "`: " + inline(item.Description) + "\n"
}

// markdown converts a help text. Its headings begin with headingMark.
func markdown(text, headingMark string) string {
	var page strings.Builder
	for _, paragraph := range help.Paragraphs(text) {
		switch {
		case paragraph.Heading != "":
			page.WriteString(headingMark + " " + paragraph.Heading + "\n\n")
		case paragraph.List != nil:
			for _, item := range paragraph.List {
				page.WriteString(listItem(item))
			}
			page.WriteString("\n")
		case paragraph.Code != "":
			page.WriteString(codeBlock("text", paragraph.Code))
		default:
			page.WriteString(inline(paragraph.Prose) + "\n\n")
		}
	}
	return page.String()
}

func codeBlock(language, lines string) string {
	return "```" + language + "\n" + strings.ReplaceAll(strings.TrimPrefix(lines, "  "), "\n  ", "\n") + "\n```\n\n"
}

var (
	// quotedOrWord matches text in quotes, or a word without the punctuation around it.
	quotedOrWord = regexp.MustCompile(`"[^"]+"|[^\s(]*[^\s.,;:()]`)

	// codeWord matches a flag, path, URL, parameter, variable, escape or name in Go.
	codeWord = regexp.MustCompile(`^(--|[/~$@%&#?])|://|[=_]|^[A-Z]+[:/]|^highlander\.[A-Z]`)
)

// inline formats as code what the help can only quote or leave bare.
func inline(prose string) string {
	return quotedOrWord.ReplaceAllStringFunc(prose, func(word string) string {
		switch {
		case word == `"highlander help clusters"`:
			return "[cluster URLs](urls.md)"
		case strings.HasPrefix(word, "docs/"):
			return "[" + word + "](../" + strings.TrimPrefix(word, "docs/") + ")"
		case strings.HasPrefix(word, `"`), codeWord.MatchString(word):
			return "`" + strings.Trim(word, `"`) + "`"
		}
		return word
	})
}
