package cronhost

import (
	"testing"

	"highlander/internal/crontab"
)

func TestDefinitionHasAllThatAFileSaysAboutAJob(t *testing.T) {
	definitionIn := func(text string) string {
		tab := crontab.Parse(crontab.Options{}, crontab.File{Data: []byte(text)})[0]
		if len(tab.Errors) > 0 {
			t.Fatal(tab.Errors)
		}
		return definitionOf(tab.Entries[0])
	}
	original := definitionIn("A=1\nB=2\n# highlander: --retries 1\n0 2 * * * ./backup%in\n")
	if want := "0 2 * * *\x00./backup\x00in\n\x00--retries 1\x00A=1\x00B=2"; original != want {
		t.Errorf("the definition is %q, but nodes of the last release have %q", original, want)
	}

	for text, isAlike := range map[string]bool{
		"# nightly\n\nB=2\nA=1\n\n# highlander:  --retries 1\n0  2\t* * *  ./backup%in\n# end": true,
		"A=1\r\nB=2\r\n# highlander: --retries 1\r\n0 2 * * * ./backup%in\r\n":                 true,
		"A=1\nB=3\n# highlander: --retries 1\n0 2 * * * ./backup%in\n":                         false,
		"A=1\nB=2\n# highlander: --retries 2\n0 2 * * * ./backup%in\n":                         false,
		"A=1\nB=2\nCRON_TZ=Asia/Tokyo\n# highlander: --retries 1\n0 2 * * * ./backup%in\n":     false,
	} {
		if (definitionIn(text) == original) != isAlike {
			t.Errorf("%q has the definition %q, and the original %q", text, definitionIn(text), original)
		}
	}
}
