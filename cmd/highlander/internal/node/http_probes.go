package node

import (
	"net/http"

	"highlander/internal/base/safeerr"
)

// RequireInProbe returns probes in which the one at path also fails while check returns an error.
func RequireInProbe(probes http.Handler, path string, check func() error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			if err := check(); err != nil {
				http.Error(w, safeerr.HidePasswords(err.Error()), http.StatusServiceUnavailable)
				return
			}
		}
		probes.ServeHTTP(w, r)
	})
}
