package cronhost

import (
	"os"
	"os/user"
	"slices"
	"testing"
)

func TestEnvironmentFileIsReadAsByPAM(t *testing.T) {
	const text = `# APP_ENV=test \
APP_ENV=production
  export QUOTED="a 'b' c"
SINGLE='$HOME'
EMPTY=
COMMENT=a # b
CUT="a#b"
LONG=a\
b
SPACED = a
not-a-name=a
HIGHLANDER_KEY=secret
export HIGHLANDER_PAGE_TOKEN=secret
`
	want := []string{"APP_ENV=production", "QUOTED=a 'b' c", "SINGLE=$HOME", "EMPTY=", "COMMENT=a ", "CUT=a", "LONG=ab"}
	if got := parseEnvironment(text); !slices.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

func TestJobAlwaysHasAHome(t *testing.T) {
	account, err := user.Current()
	if err != nil {
		t.Skip(err)
	}
	for given, want := range map[string]string{"/srv/shop": "/srv/shop", "": account.HomeDir} {
		t.Setenv("HOME", given)
		if env := new(Job).Environ(); env[len(env)-1] != "HOME="+want {
			t.Errorf("with HOME=%s, the job has %s, want %s", os.Getenv("HOME"), env[len(env)-1], want)
		}
	}
}
