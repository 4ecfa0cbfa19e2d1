package kubernetes

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"k8s.io/client-go/rest"

	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/smallfile"
)

const (
	// expiryMargin is how long before its expiry an ID token is replaced.
	expiryMargin = 10 * time.Second

	// refusalPause is how long a refresh that the issuer has refused is not repeated.
	refusalPause = 10 * time.Second

	maxDiscoverySize = 1 << 20
)

// refusedError is a refresh that the issuer has answered with a client error.
type refusedError struct {
	error
	settings oidcSettings // a new login changes them
	at       time.Time
}

func (e *refusedError) appliesTo(settings oidcSettings) bool {
	return e != nil && maps.Equal(e.settings, settings) && time.Since(e.at) < refusalPause
}

// oidcTransport authenticates the user of a kubeconfig with "auth-provider: oidc".
//
// The plug-in of client-go does not suit a process that keeps running. It waits for a silent issuer
// for ever, and reads the tokens only once, so it fails for good when kubectl or another node has
// spent a single-use refresh token.
type oidcTransport struct {
	next    http.RoundTripper
	config  *kubeconfig
	initial *rest.Config           // has the AuthProvider
	token   atomic.Pointer[string] // the last ID token
}

func usesOIDC(access *rest.Config) bool {
	return access.AuthProvider != nil && access.AuthProvider.Name == "oidc"
}

// withOIDC returns a copy of access in which an oidcTransport replaces the AuthProvider.
func withOIDC(config *kubeconfig, access *rest.Config) *rest.Config {
	replaced := rest.CopyConfig(access)
	replaced.AuthProvider = nil
	replaced.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return &oidcTransport{next: next, config: config, initial: access}
	})
	return replaced
}

// RoundTrip implements http.RoundTripper.
func (t *oidcTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Header.Get("Authorization") != "" { // as in kubectl, the user's "token" comes first
		return t.next.RoundTrip(request)
	}
	token := t.token.Load()
	if token == nil || !isUnexpired(*token) {
		current, err := t.currentToken(request.Context())
		if err != nil {
			return nil, fmt.Errorf("auth-provider oidc: %w", err)
		}
		token = &current
		t.token.Store(token)
	}
	request = request.Clone(request.Context())
	request.Header.Set("Authorization", "Bearer "+*token)
	return t.next.RoundTrip(request)
}

// currentToken returns the ID token that is in the kubeconfig now. It first replaces an expired one.
func (t *oidcTransport) currentToken(ctx context.Context) (string, error) {
	if token := t.currentAccess().AuthProvider.Config["id-token"]; isUnexpired(token) {
		return token, nil // without the lock, which needs a writable file
	}

	// A refresh token may work only once, and some issuers end the login when it is reused.
	// The lock excludes only other nodes: kubectl does not take it.
	lock, err := t.config.lockUser(ctx)
	if err != nil {
		return "", fmt.Errorf("lock the kubeconfig to refresh the id-token: %w", err)
	}
	defer lock.Release()

	access := t.currentAccess()
	settings := oidcSettings(maps.Clone(access.AuthProvider.Config))
	if !isUnexpired(settings["id-token"]) {
		if err := t.refreshUnlessRefused(settings); err != nil {
			return "", fmt.Errorf("refresh the id-token: %w", err)
		}
		if err := access.AuthConfigPersister.Persist(settings); err != nil {
			return "", fmt.Errorf("save the new tokens in the kubeconfig: %w", err)
		}
	}
	return settings["id-token"], nil
}

func (t *oidcTransport) refreshUnlessRefused(settings oidcSettings) error {
	if last := t.config.refused.Load(); last.appliesTo(settings) {
		return last
	}
	err := settings.refresh()
	if refused, ok := errors.AsType[*refusedError](err); ok {
		t.config.refused.Store(refused)
	}
	return err
}

// currentAccess reads the kubeconfig again. It ignores one that is broken or names another server.
func (t *oidcTransport) currentAccess() *rest.Config {
	config, err := t.config.reread()
	if err != nil {
		return t.initial
	}
	access, err := config.ClientConfig.ClientConfig()
	if err != nil || access.Host != t.initial.Host || !usesOIDC(access) {
		return t.initial
	}
	return access
}

// isUnexpired reports whether a JWT lasts beyond expiryMargin. The API server verifies the rest.
func isUnexpired(token string) bool {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return false
	}
	var claims struct{ Exp float64 }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return false
	}
	return time.Until(time.Unix(int64(claims.Exp), 0)) > expiryMargin
}

// oidcSettings is the "config" of the auth-provider.
type oidcSettings map[string]string

// refresh replaces the tokens. It has a timeout and cannot be cancelled, because an abandoned
// request could spend the refresh token and lose its successor.
func (s oidcSettings) refresh() error {
	for _, key := range []string{"idp-issuer-url", "client-id", "refresh-token"} {
		if s[key] == "" {
			return fmt.Errorf("the kubeconfig has no %s: log in again", key)
		}
	}
	client, err := s.issuerClient()
	if err != nil {
		return fmt.Errorf("idp-certificate-authority: %w", err)
	}
	defer client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), oauth2.HTTPClient, client), redial.Limit)
	defer cancel()

	config := oauth2.Config{ClientID: s["client-id"], ClientSecret: s["client-secret"]}
	if config.Endpoint.TokenURL, err = discoverTokenURL(ctx, client, s["idp-issuer-url"]); err != nil {
		return err
	}
	tokens, err := config.TokenSource(ctx, &oauth2.Token{RefreshToken: s["refresh-token"]}).Token()
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text may quote the token
		err = fmt.Errorf("the issuer answers %s: if that lasts, log in again", strings.TrimSpace(refusal.Response.Status+" "+refusal.ErrorCode))
		if refusal.Response.StatusCode < http.StatusInternalServerError {
			return &refusedError{error: err, settings: s, at: time.Now()}
		}
	}
	if err != nil {
		return err
	}
	idToken, ok := tokens.Extra("id_token").(string)
	if !ok {
		return errors.New("the issuer has sent no id_token: log in again, with the scope openid")
	}
	s["id-token"], s["refresh-token"] = idToken, tokens.RefreshToken // the old one, if there is no new one
	return nil
}

func (s oidcSettings) issuerClient() (_ *http.Client, err error) {
	trust := rest.TLSClientConfig{CAFile: s["idp-certificate-authority"]}
	if err := smallfile.Check(trust.CAFile, smallfile.MaxPEM); err != nil {
		return nil, err
	}
	if trust.CAData, err = base64.StdEncoding.DecodeString(s["idp-certificate-authority-data"]); err != nil {
		return nil, err
	}
	settings, err := rest.TLSConfigFor(&rest.Config{TLSClientConfig: trust})
	connections := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: settings}
	return &http.Client{Transport: httpproxy.Wrap(connections, "", isOAuthError)}, err
}

// isOAuthError reports whether a body is an issuer's error response, as in RFC 6749.
func isOAuthError(body []byte) bool {
	var response struct{ Error string }
	return json.Unmarshal(body, &response) == nil && response.Error != ""
}

// discoverTokenURL asks an issuer for its token endpoint, by OpenID Connect Discovery.
func discoverTokenURL(ctx context.Context, client *http.Client, issuer string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(issuer, "/")+"/.well-known/openid-configuration", nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()

	var found struct {
		URL string `json:"token_endpoint"`
	}
	if json.NewDecoder(io.LimitReader(response.Body, maxDiscoverySize)).Decode(&found) != nil || found.URL == "" {
		return "", fmt.Errorf("%s answers %s, without a token_endpoint: check idp-issuer-url", request.URL.Redacted(), response.Status)
	}
	return found.URL, nil
}
