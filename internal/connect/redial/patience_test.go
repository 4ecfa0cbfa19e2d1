package redial

import (
	"testing"
	"time"

	"highlander/internal/hooks"
)

func TestOnlyAHolderRepeatsAHandshakeSoon(t *testing.T) {
	for role, isSoon := range map[hooks.Role]bool{hooks.Holding: true, hooks.Standby: false, hooks.Resting: false} {
		ctx := hooks.WithRole(t.Context(), func() hooks.Role { return role })
		for age, want := range map[time.Duration]bool{time.Second: isSoon, 12 * time.Second: true} {
			if got := MayRepeat(ctx, time.Now().Add(-age)); got != want {
				t.Errorf("role %d, after %v: MayRepeat is %t", role, age, got)
			}
		}
	}
}
