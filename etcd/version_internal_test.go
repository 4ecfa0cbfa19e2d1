package etcd

import "testing"

func TestWhichVersionsAreTooOld(t *testing.T) {
	for version, want := range map[string]bool{
		"3.3.27": true, "3.4.35": true, "3.4.36": false, "3.5.9": true, "3.5.17": true, "3.5.18": false,
		"3.6.0": false, "3.7.0-rc.1": false, "4.4.0": false, "unknown": false,
	} {
		if got := isTooOld(version); got != want {
			t.Errorf("isTooOld(%q) = %v, want %v", version, got, want)
		}
	}
}
