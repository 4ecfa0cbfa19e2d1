package httpproxy_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"

	"highlander/internal/connect/httpproxy"
	"highlander/internal/test/suite"
)

func explain(t *testing.T, proxyURL string, cause error) string {
	t.Helper()
	proxy, err := url.Parse(proxyURL)
	suite.Must(t, err)
	return httpproxy.Find(http.ProxyURL(proxy), &url.URL{Scheme: "https", Host: "server.test:443"}, "").Explain(cause).Error()
}

func TestTheErrorNamesTheVariablesInEffect(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the names of variables have no case")
	}
	t.Setenv("HTTPS_PROXY", "")
	t.Setenv("NO_PROXY", "")
	for _, names := range [][2]string{{"https_proxy", "no_proxy"}, {"HTTPS_PROXY", "NO_PROXY"}} {
		t.Setenv(names[0], "set")
		t.Setenv(names[1], "set")
		want := fmt.Sprintf("the proxy answers 403 Forbidden; %s sends the connection through the proxy proxy.test:3128: to connect directly, add server.test to %s", names[0], names[1])
		if got := explain(t, "http://me:s3cret@proxy.test:3128", httpproxy.Refusal(http.StatusForbidden)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestAPasswordThatWasParsedAsAPortIsHidden(t *testing.T) {
	for _, delimiter := range []string{"/", "?", "#"} {
		got := explain(t, "http://me:1234"+delimiter+"rest@proxy.test", errors.New("dial tcp me:1234: refused"))
		if strings.Contains(got, "1234") || strings.Contains(got, "rest") || !strings.Contains(got, "malformed") {
			t.Errorf("%s in the password: %s", delimiter, got)
		}
	}
}
