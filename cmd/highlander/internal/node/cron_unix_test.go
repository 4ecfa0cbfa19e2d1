//go:build unix

package node

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cronhost"
	"highlander/cmd/highlander/internal/guard"
)

func TestJobOfAnotherUserInheritsNoSecrets(t *testing.T) {
	for _, name := range []string{"HIGHLANDER_CLUSTER", "PGPASSWORD", "LC_TIME"} {
		t.Setenv(name, "x")
	}
	for uid, want := range map[int]string{os.Geteuid(): "HIGHLANDER_CLUSTER PGPASSWORD LC_TIME OWN", os.Geteuid() + 1: "LC_TIME OWN"} {
		job := cronhost.Job{Env: []string{"OWN=x"}, Command: guard.Command{User: &guard.User{UID: uint32(uid)}}}
		env := jobEnviron(job, highlander.LeaseInfo{}, time.Now())
		got := slices.DeleteFunc([]string{"HIGHLANDER_CLUSTER", "PGPASSWORD", "LC_TIME", "OWN"}, func(name string) bool { return !slices.Contains(env, name+"=x") })
		if strings.Join(got, " ") != want {
			t.Errorf("a job of uid %d has %q, want %s", uid, got, want)
		}
	}
}
