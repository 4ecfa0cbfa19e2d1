package httpserver

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPageIsRefusedToOtherNames(t *testing.T) {
	for _, test := range []struct {
		loopback bool
		method   string
		host     string
		want     int
	}{
		{true, "GET", "localhost:7980", 200},
		{true, "GET", "127.0.0.1:7980", 200},
		{true, "GET", "[::1]:7980", 200},
		{true, "GET", "[::1]", 200},
		{true, "GET", "localhost", 200},
		{true, "GET", "evil.example:7980", 403},
		{true, "GET", "evil.example", 403},
		{true, "GET", "", 403},
		{false, "GET", "work-1.internal:7980", 200},
		{false, "POST", "10.0.0.5:7980", 200},
		{false, "POST", "evil.example:7980", 403},
	} {
		page := refuseRebinding(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil, test.loopback)
		request := httptest.NewRequest(test.method, "/", nil)
		request.Host = test.host
		answer := httptest.NewRecorder()
		if page.ServeHTTP(answer, request); answer.Code != test.want {
			t.Errorf("%+v gets %d", test, answer.Code)
		}
	}
}

func TestAllowedNamesLimitEveryPort(t *testing.T) {
	for _, loopback := range []bool{true, false} {
		port := refuseRebinding(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), []string{"ops.example"}, loopback)
		for host, want := range map[string]int{"ops.example": 200, "10.0.0.5:7980": 200, "other.example": 403} {
			answer := httptest.NewRecorder()
			port.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "http://"+host+"/healthz", nil))
			if answer.Code != want {
				t.Errorf("loopback %v: %s gets %d, want %d", loopback, host, answer.Code, want)
			}
		}
	}
}
