package ui_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/ui"
)

func TestAllowHosts(t *testing.T) {
	ops := []string{"first.example", "ops.example"}
	for name, test := range map[string]struct {
		allowed                     []string
		host, origin, site, refusal string
	}{
		"no list":                 {host: "other.example"},
		"an allowed name":         {allowed: ops, host: "OPS.example.:8443"},
		"a URL in the list":       {allowed: []string{"https://ops.example:8443/page/"}, host: "ops.example"},
		"an IP address":           {allowed: ops, host: "[::1]:7980"},
		"another name":            {allowed: ops, host: "other.example", site: "same-origin", refusal: "--allow-host"},
		"a subdomain":             {allowed: ops, host: "www.ops.example", refusal: "AllowHosts"},
		"invalid names":           {allowed: []string{"*", ""}, host: "*", refusal: "--allow-host"},
		"a proxy replaces Host":   {allowed: ops, host: "127.0.0.1:7980", origin: "http://ops.example:8080"},
		"a proxy without a list":  {host: "127.0.0.1:7980", origin: "http://ops.example", refusal: "--allow-host"},
		"another origin":          {allowed: ops, host: "ops.example", origin: "http://other.example", refusal: "origin"},
		"an address as origin":    {allowed: ops, host: "ops.example", origin: "http://192.0.2.1", refusal: "origin"},
		"another port with HTTPS": {allowed: ops, host: "ops.example", origin: "https://ops.example:444", site: "same-site", refusal: "origin"},
	} {
		moved := false
		move := func(context.Context, string, string) error {
			moved = true
			return nil
		}
		page := newPage(t, ui.Of(highlandertest.New().Node("a")), ui.Options{AllowHosts: test.allowed, Move: move, Logger: suite.Logger()})

		request, answer := httptest.NewRequest(http.MethodPost, "/api/move?id=mailer", nil), httptest.NewRecorder()
		request.Host = test.host
		request.Header.Set("Origin", test.origin)
		request.Header.Set("Sec-Fetch-Site", test.site)
		page.ServeHTTP(answer, request)
		if moved != (test.refusal == "") || !strings.Contains(answer.Body.String(), test.refusal) {
			t.Errorf("%s: moved is %v, and the answer is %d %q", name, moved, answer.Code, answer.Body)
		}
	}
}

func TestAllowHostsAlsoGuardsTheState(t *testing.T) {
	page := newPage(t, ui.Of(highlandertest.New().Node("a")), ui.Options{AllowHosts: []string{"ops.example"}})
	answer := httptest.NewRecorder()
	page.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "http://other.example/api/state", nil))
	if answer.Code != http.StatusForbidden {
		t.Errorf("another name gets %d", answer.Code)
	}
}

func TestPressIsLoggedWithItsSenderAndWithoutPasswords(t *testing.T) {
	var log strings.Builder
	page := newPage(t, ui.Of(highlandertest.New().Node("a")), ui.Options{
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Move:   func(context.Context, string, string) error { return errors.New("redis://app:secret@db is down") },
	})
	request := httptest.NewRequest(http.MethodPost, "/api/move?id=mailer", nil)
	request.SetBasicAuth("oncall", "secret")
	request.Header.Set("X-Forwarded-For", "192.0.2.7")
	page.ServeHTTP(httptest.NewRecorder(), request)

	want := "route=/api/move id=mailer peer=" + request.RemoteAddr + " claimed_user=oncall claimed_address=192.0.2.7 error="
	if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "secret") {
		t.Errorf("the log is %q, want %q and no password", got, want)
	}
}

func TestForgetNeedsItsOption(t *testing.T) {
	var forgotten []string
	forget := func(_ context.Context, id string) error {
		forgotten = append(forgotten, id)
		return nil
	}
	for want, options := range map[int]ui.Options{http.StatusForbidden: {}, http.StatusNoContent: {Forget: forget, Logger: suite.Logger()}} {
		answer := httptest.NewRecorder()
		newPage(t, ui.Of(highlandertest.New().Node("a")), options).ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/api/forget?id=old", nil))
		if answer.Code != want {
			t.Errorf("the answer is %d, want %d", answer.Code, want)
		}
	}
	if len(forgotten) != 1 || forgotten[0] != "old" {
		t.Errorf("%q are forgotten", forgotten)
	}
}
