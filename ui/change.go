package ui

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"highlander/cron"
)

const (
	changeTimeout = 30 * time.Second // long enough for a take-over
	maxFormSize   = 16 << 10         // bytes
)

// changeFunc changes something in the cluster, as two values of a form say.
type changeFunc func(ctx context.Context, first, second string) error

// change returns a handler that calls f with the named values of a form, or refuses if f is nil.
func change(f changeFunc, first, second string) http.HandlerFunc {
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
		if err := f(ctx, r.FormValue(first), r.FormValue(second)); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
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
		}
		return fmt.Errorf("action %q: want trigger, stop, pause or resume", action)
	}
}
