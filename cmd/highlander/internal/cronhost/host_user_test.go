package cronhost

import (
	"slices"
	"testing"
)

func TestUserOnMacOSKeepsThePrimaryGroupAndFifteenOthers(t *testing.T) {
	groups := []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 20}
	if got, want := usableGroups("darwin", 20, groups), append([]uint32{20}, groups[:15]...); !slices.Equal(got, want) {
		t.Errorf("on macOS the groups are %v, want %v", got, want)
	}
	if got := usableGroups("linux", 20, groups); !slices.Equal(got, groups) {
		t.Errorf("on Linux the groups are %v, want all", got)
	}
}
