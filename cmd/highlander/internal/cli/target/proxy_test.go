package target

import (
	"strings"
	"testing"
)

func TestSilenceMayBeBlamedOnAProxyOnlyIfTheClientWouldUseOne(t *testing.T) {
	t.Setenv("https_proxy", "")
	t.Setenv("HTTPS_PROXY", "")
	if hint := proxyHint("etcd://etcd.test"); hint != "" {
		t.Errorf("without a proxy, the hint is %q", hint)
	}

	t.Setenv("HTTPS_PROXY", "http://me:s3cret@proxy.test")
	for url, want := range map[string]bool{"etcd://etcd.test": true, "kubernetes://": true, "redis://redis.test": false, "": false} {
		if hint := proxyHint(url); strings.Contains(hint, "NO_PROXY") != want || strings.Contains(hint, "s3cret") {
			t.Errorf("for %q, the hint is %q", url, hint)
		}
	}
}
