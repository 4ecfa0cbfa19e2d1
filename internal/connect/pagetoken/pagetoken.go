// Package pagetoken decides who sees the output and the commands on the status page of the highlander
// command, and who may press its buttons.
//
// The token travels in a header of its own. A cookie would also go to other users' servers on other ports of
// the host, and Authorization may carry the password of a proxy.
package pagetoken

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"os"
	"strings"
)

const (
	// Env is the environment variable that sets a fixed token.
	Env = "HIGHLANDER_PAGE_TOKEN"

	// Header is the header of a request that carries the token.
	Header = "Highlander-Token"
)

// A token is too long to be guessed, and needs no escaping in a header or a link.
const (
	minLength  = 16
	characters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.~+/=-"
)

// FromEnv returns the token in [Env], or "" if that is not set.
func FromEnv() (string, error) {
	value, isSet := os.LookupEnv(Env)
	token := strings.TrimSpace(value)
	if isSet && (len(token) < minLength || strings.Trim(token, characters) != "") {
		return "", fmt.Errorf("%s is not valid; want at least %d letters, digits or _.~+/=-, as from: openssl rand -hex 16", Env, minLength)
	}
	return token, nil
}

// Denial says why a request does not see everything.
type Denial string

// The values of a Denial.
const (
	None    Denial = ""        // the request has the token, or a Go program serves the page without [Require]
	Missing Denial = "missing" // the request has no token
	Wrong   Denial = "wrong"   // it has another token
	Unset   Denial = "unset"   // the port has no token
)

type contextKey struct{}

// Require returns a handler that refuses a change without the token, and tells h whether any other request
// has it. If token is empty, no request does.
func Require(token string, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		denial := None
		switch given := r.Header.Get(Header); {
		case token == "":
			denial = Unset
		case given == "":
			denial = Missing
		case subtle.ConstantTimeCompare([]byte(given), []byte(token)) != 1:
			denial = Wrong
		}

		if denial != None && r.Method != http.MethodGet && r.Method != http.MethodHead {
			http.Error(w, "a change needs the page's token in the header "+Header, http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), contextKey{}, denial)))
	})
}

// DenialOf returns what [Require] has found out about a request.
func DenialOf(r *http.Request) Denial {
	denial, _ := r.Context().Value(contextKey{}).(Denial)
	return denial
}
