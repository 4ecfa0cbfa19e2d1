package manual

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const troubleshooting = "operate/troubleshooting.md"

// listedMessages matches the code spans with which a list item begins.
var listedMessages = regexp.MustCompile("^- (?:`[^`]+`(?:, )?)+")

// troubleshootingSection returns the lines of prose under a heading of the second level.
func troubleshootingSection(t *testing.T, title string) []string {
	t.Helper()
	prose, _ := split(Read(t, troubleshooting))
	_, rest, found := strings.Cut(strings.Join(prose, "\n"), "\n## "+title+"\n")
	if !found {
		t.Fatalf("%s has no section %q", troubleshooting, title)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return strings.Split(section, "\n")
}

func TestTroubleshootingHasEachProblem(t *testing.T) {
	var listed []string
	for _, line := range troubleshootingSection(t, "Problems in status") {
		if title, isHeading := strings.CutPrefix(line, "### "); isHeading {
			listed = append(listed, strings.Trim(title, "`"))
		}
	}

	var kinds []string
	for _, file := range parseProduct(t) {
		kinds = append(kinds, file.problemKinds()...)
	}
	for _, kind := range kinds {
		if !slices.Contains(listed, kind) {
			t.Errorf("%s has no heading for the problem %q", troubleshooting, kind)
		}
	}
	for _, title := range listed {
		if !slices.Contains(kinds, title) {
			t.Errorf("%s has the problem %q, and the source does not", troubleshooting, title)
		}
	}
}

// problemKinds returns the values that a file declares as a problems.Kind.
func (f *sourceFile) problemKinds() (kinds []string) {
	kindType := "problems.Kind"
	if f.Name.Name == "problems" {
		kindType = "Kind"
	}
	for node := range ast.Preorder(f.File) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		for _, value := range spec.Values {
			switch call, isCall := value.(*ast.CallExpr); {
			case sourceOf(spec.Type) == kindType:
				kinds = append(kinds, f.mustEvaluate(value)...)
			case isCall && sourceOf(call.Fun) == kindType:
				kinds = append(kinds, f.mustEvaluate(call.Args[0])...)
			}
		}
	}
	return kinds
}

func TestTroubleshootingHasEachWarningAndError(t *testing.T) {
	var messages []string
	for _, file := range parseProduct(t) {
		messages = append(messages, file.warningsAndErrors()...)
	}
	slices.Sort(messages)
	messages = slices.Compact(messages)

	explained := map[string]bool{}
	for _, line := range troubleshootingSection(t, "Messages in the log") {
		for _, span := range codeSpan.FindAllString(listedMessages.FindString(line), -1) {
			matches := messagesOfEntry(strings.Trim(span, "`"), messages)
			if len(matches) != 1 { // an entry that is too short would stand for a later message, too
				t.Errorf("%s lists %s, which must match one warning or error of the source, and matches %q", troubleshooting, span, matches)
			}
			for _, message := range matches {
				explained[message] = true
			}
		}
	}
	for _, message := range messages {
		if !explained[message] {
			t.Errorf("%s has no entry for the message %q", troubleshooting, message)
		}
	}
}

// messagesOfEntry returns the messages that an entry stands for. It may be shortened with "...".
func messagesOfEntry(entry string, messages []string) (matches []string) {
	beginning, isShortened := strings.CutSuffix(entry, "...")
	for _, message := range messages {
		if message == entry || (isShortened && strings.HasPrefix(message, beginning)) {
			matches = append(matches, message)
		}
	}
	return matches
}
