package httpproxy

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/url"
)

// maxPeek is how much of a response is read to decide who has sent it.
const maxPeek = 4096

// Wrap returns a RoundTripper on t whose errors name the proxy, and which turns the proxy's own
// responses into errors. It sets t.OnProxyConnectResponse. For setting, see [Find].
//
// Without TLS, no header tells a proxy's 403 from a server's. So isFromServer gets the beginning
// of the body, and reports whether it has the format of the server's errors.
func Wrap(t *http.Transport, setting string, isFromServer func(body []byte) bool) http.RoundTripper {
	t.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
		if response.StatusCode != http.StatusOK {
			return Refusal(response.StatusCode)
		}
		return nil
	}
	return &transport{Transport: t, setting: setting, isFromServer: isFromServer}
}

type transport struct {
	*http.Transport
	setting      string
	isFromServer func(body []byte) bool
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(request *http.Request) (*http.Response, error) {
	route := Find(t.Proxy, request.URL, t.setting)
	response, err := t.Transport.RoundTrip(request)
	if err != nil {
		return nil, route.Explain(err)
	}
	if route.MayAnswer(response.StatusCode) && !t.isFromServer(peek(response)) {
		_ = response.Body.Close()
		return nil, route.Explain(Refusal(response.StatusCode))
	}
	return response, nil
}

// peek returns the beginning of a response's body without consuming it.
func peek(response *http.Response) []byte {
	buffered := bufio.NewReaderSize(response.Body, maxPeek)
	start, _ := buffered.Peek(maxPeek) // the body is usually shorter
	response.Body = struct {
		io.Reader
		io.Closer
	}{buffered, response.Body}
	return start
}
