package redial

import (
	"testing"
	"time"

	"highlander/internal/hooks"
)

func TestOnlyAStandbyIsPatientWithAHandshake(t *testing.T) {
	for role, isSoon := range map[hooks.Role]bool{hooks.Holding: true, hooks.Visiting: true, hooks.Standby: false, hooks.Resting: false} {
		ctx := hooks.WithRole(t.Context(), func() hooks.Role { return role })
		for age, want := range map[time.Duration]bool{time.Second: isSoon, 12 * time.Second: true} {
			if got := MayRepeatHandshake(ctx, time.Now().Add(-age)); got != want {
				t.Errorf("role %d, after %v: MayRepeatHandshake is %t", role, age, got)
			}
		}
	}
}
