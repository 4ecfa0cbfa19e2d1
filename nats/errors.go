package nats

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/connect/driver"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
)

var errNoAnswer = redial.Unreachable(errors.New("JetStream does not answer; its servers may be electing a leader, be out of disk space, or be down"))

// explainDial adds the remedy to the error of a connection attempt that a wrong setting causes.
func explainDial(err error) error {
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	text := strings.ToLower(err.Error())

	// A full server sends its greeting and an error in plain text, and closes the connection. The client
	// often fails before it has read that error, in its first write or in the TLS handshake.
	header, _ := errors.AsType[tls.RecordHeaderError](err)
	afterGreeting := (errors.Is(err, nats.ErrTLS) || strings.HasPrefix(text, "write ")) && !strings.Contains(text, "after tls handshake")

	var remedy string
	switch {
	case strings.Contains(text, "connections exceeded"):
		err, remedy = servererr.Mark(err, servererr.Full), "close other connections, or raise max_connections"
	case closed && afterGreeting, string(header.RecordHeader[:]) == "-ERR ":
		err, remedy = servererr.Mark(err, servererr.Full), "the server has probably reached max_connections"
	case errors.Is(err, nats.ErrAuthorization):
		remedy = "check USER:PASSWORD@ in the URL, password-file= or creds-file="
	case strings.Contains(text, "signed by unknown authority"):
		remedy = "name the certificate of the authority with ca-file="
	case strings.Contains(text, "certificate required"), strings.Contains(text, "bad certificate"), strings.Contains(text, "unknown certificate authority"):
		remedy = "the server requires a client certificate that it trusts; set cert-file= and key-file="
	case closed && errors.Is(err, nats.ErrTLS):
		// A server that rejects a client certificate often resets the connection before its alert is read.
		remedy = "if the server requires a client certificate, set cert-file= and key-file= to one that it trusts"
	case errors.Is(err, nats.ErrSecureConnWanted):
		remedy = "the server does not use TLS; use nats:// without ca-file= and cert-file="
	default:
		return err
	}
	return fmt.Errorf("%w (%s)", err, remedy)
}

// explain adds the cause and the remedy to the error of a request, where they are known.
func (c *connection) explain(err error) error {
	if err == nil {
		return nil
	}
	last, api := c.serverError(), new(jetstream.APIError)
	switch {
	case errors.Is(last, nats.ErrPermissionViolation):
		return fmt.Errorf("%w (the user needs that right; the documentation for NATS lists all)", driver.Denied(last))
	case errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount):
		return fmt.Errorf("%w (set jetstream: enabled for the user's account)", err)
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, jetstream.ErrJetStreamNotEnabled):
		return fmt.Errorf("JetStream is not available: %w (unless the server is restarting, start nats-server with --jetstream)", err)
	case errors.Is(err, jetstream.ErrNoStreamResponse):
		return redial.Unreachable(fmt.Errorf("the bucket has no leader; its servers may be electing one, or too many of them are down: %w", err))
	case errors.Is(err, jetstream.ErrLimitMarkerTTLNotSupported):
		return fmt.Errorf("NATS %s is too old: upgrade to 2.11 or later, which can expire the marks of deleted records", c.version)
	case errors.As(err, &api) && strings.Contains(api.Description, "non-clustered mode"):
		return fmt.Errorf("%w (the server is not part of a cluster; leave out replicas=)", err)
	case last != nil:
		return fmt.Errorf("%w; the last error of the server: %w", err, last)
	}
	return err
}

// serverError returns the last error that the server has sent, which may be old. If rights are
// missing, the server sends such an error and does not answer the request.
func (c *connection) serverError() error {
	err := c.LastError()
	if err != nil && strings.Contains(err.Error(), deletedAdvisory) { // leases work without it
		return nil
	}
	return err
}
