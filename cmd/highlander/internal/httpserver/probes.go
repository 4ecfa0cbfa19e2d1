package httpserver

import (
	"net/http"

	"highlander/internal/base/safeerr"
)

// Require returns probes in which the one at path also fails while check returns an error.
func Require(probes http.Handler, path string, check func() error) http.Handler {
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
