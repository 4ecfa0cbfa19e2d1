package safeerr

import (
	"os/exec"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestCommandThatBashQuotesLosesItsArguments(t *testing.T) {
	for text, want := range map[string]string{
		"/bin/bash: line 1:   123 Killed                  ./dump -pSECRET > out\nnext\n":       "/bin/bash: line 1:   123 Killed dump …\nnext\n",
		"./night.sh: line 12: 4194303 Segmentation fault      (core dumped) KEY=SECRET ./dump": "./night.sh: line 12: 4194303 Segmentation fault core dumped … dump",
		"bash: Zeile 1: 12345 Getötet                ./dump -pSECRET":                          "bash: Zeile 1: 12345 Getötet dump …",
		"      1234 Done                    | gpg --passphrase SECRET":                         "      1234 Done                    | gpg …",
		"bash: -c: line 1: `./dump -pSECRET ('\n":                                              "bash: -c: line 1: `dump …'\n",

		"bash: line 1: ./dump: No such file or directory": "",
		"data.csv: line 12: 3 fields, Expected 5":         "",
		"     12345 | Alice | -7":                         "",
	} {
		if want == "" {
			want = text
		}
		if got := HidePasswords(text); got != want || HidePasswords(got) != got {
			t.Errorf("%q is shown as %q, and then as %q; want %q", text, got, HidePasswords(got), want)
		}
	}
}

func TestRealBashQuotesNoSecret(t *testing.T) {
	bash, err := exec.LookPath("bash")
	suite.Need(t, "bash", err)
	for _, signal := range []string{"KILL", "SEGV", "XCPU", "XFSZ", "USR1", "FPE"} {
		dies := "sh -c 'kill -" + signal + " $$' -pSECRET"
		for _, script := range []string{dies + "; :", dies + " | cat; :", "echo SECRET | " + dies + "; :", dies + " ("} {
			output, _ := exec.CommandContext(t.Context(), bash, "-c", "ulimit -c 0; set -o pipefail; "+script).CombinedOutput() // its exit code varies
			if shown := HidePasswords(string(output)); strings.Contains(shown, "SECRET") {
				t.Errorf("%s is shown as:\n%s", script, shown)
			} else if !strings.Contains(string(output), "SECRET") {
				t.Errorf("bash has not quoted %s: %s", script, output)
			}
		}
	}
}
