package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"highlander/cron"
	"highlander/internal/base/safeerr"
)

const (
	changeTimeout = 30 * time.Second // long enough for a take-over
	maxFormSize   = 16 << 10         // bytes
)

// changeFunc changes something in the cluster, as two values of a form say.
type changeFunc func(ctx context.Context, first, second string) error

// change returns a handler that calls f with the named values of a form, or refuses if f is nil. The
// second name is empty for a change that takes one value.
func change(log *slog.Logger, f changeFunc, first, second string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if f == nil {
			http.Error(w, "this page does not allow that change", http.StatusForbidden)
			return
		}

		r.Body = http.MaxBytesReader(w, r.Body, maxFormSize)
		// ParseMultipartForm drops the error of ParseForm if the form is not multipart.
		if tooLarge := new(http.MaxBytesError); errors.As(errors.Join(r.ParseForm(), r.ParseMultipartForm(maxFormSize)), &tooLarge) {
			http.Error(w, fmt.Sprintf("the request body is too large; at most %d bytes are allowed", maxFormSize), http.StatusRequestEntityTooLarge)
			return
		}

		ctx, cancel := context.WithTimeoutCause(r.Context(), changeTimeout, fmt.Errorf("gave up after %v", changeTimeout))
		defer cancel()
		err := f(ctx, r.FormValue(first), r.FormValue(second))
		logPress(log, r, err, first, second)
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

// logPress records a request with the named values of its form, its sender and its error. Only the
// peer's address is certain. The page cannot verify headers, so it logs them as claims.
func logPress(log *slog.Logger, r *http.Request, err error, fields ...string) {
	var attrs []slog.Attr
	add := func(key, value string) {
		if value != "" {
			attrs = append(attrs, slog.String(key, safeerr.HidePasswords(value)))
		}
	}

	add("route", r.URL.Path)
	for _, field := range fields {
		add(field, r.FormValue(field))
	}
	user, _, _ := r.BasicAuth()
	add("peer", r.RemoteAddr)
	add("claimed_user", cmp.Or(user, r.Header.Get("X-Forwarded-User")))
	add("claimed_address", strings.Join(r.Header.Values("X-Forwarded-For"), ", "))
	if err != nil {
		add("error", err.Error())
	}
	log.LogAttrs(r.Context(), slog.LevelInfo, "a button was pressed", attrs...)
}

// forgetID adapts [Options.Forget], which may be nil.
func forgetID(forget func(ctx context.Context, id string) error) changeFunc {
	if forget == nil {
		return nil
	}
	return func(ctx context.Context, id, _ string) error { return forget(ctx, id) }
}

// controlJob returns the function that applies an action to a job, or nil without a client.
func controlJob(client *cron.Client) changeFunc {
	if client == nil {
		return nil
	}
	return func(ctx context.Context, id, action string) error {
		switch action {
		case "trigger":
			return client.Trigger(ctx, id)
		case "stop":
			return client.Stop(ctx, id)
		case "pause":
			return client.Pause(ctx, id)
		case "resume":
			return client.Resume(ctx, id)
		case "reset":
			return client.Reset(ctx, id)
		}
		return fmt.Errorf("action %q: want trigger, stop, pause, resume or reset", action)
	}
}
