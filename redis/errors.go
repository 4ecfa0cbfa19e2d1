package redis

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"highlander/internal/connect/driver"
	"highlander/internal/connect/servererr"
)

// commands are those that a user must be allowed to call.
const commands = "+eval +evalsha +hget +hset +hdel +hlen +hgetall +publish +subscribe +select"

func isFull(err error) bool {
	return err != nil && strings.Contains(err.Error(), "ERR max number of clients")
}

func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// markCause marks an error in which the server names the cause.
func markCause(err error) error {
	switch {
	case isFull(err):
		return servererr.Mark(err, servererr.Full)
	case redis.HasErrorPrefix(err, "BUSY "): // another client's script has exceeded busy-reply-threshold
		return servererr.Mark(err, servererr.Slow)
	case redis.HasErrorPrefix(err, "WRONGPASS "):
		return servererr.Deny(err)
	}
	return err
}

// explainLogin doubts the settings for TLS only until a login has succeeded. With TLS, a full server
// cannot send its refusal, and just closes the connection.
func (c *config) explainLogin(host string, err error) error {
	usesTLS, isProven, inHandshake := c.tls != nil, c.hasLoggedIn.Load(), errors.Is(err, errHandshake)
	closed := func(hint string) error { return fmt.Errorf("%s has closed the connection: %w (%s)", host, err, hint) }
	switch {
	case inHandshake && isTimeout(err) && !isProven:
		return fmt.Errorf("%s does not answer: %w (it may be overloaded; if it does not use TLS, use redis://)", host, err)
	case !isClosed(err):
		return fmt.Errorf("%s: %w", host, markCause(err))
	case !usesTLS && !isProven:
		return closed("if it requires TLS, use rediss://")
	case c.wasAskedForCert.Load() && !isProven:
		// A server that rejects a client certificate often resets the connection before its alert is read.
		return closed("it has reached maxclients, or needs cert-file= and key-file= that it trusts")
	case usesTLS && !inHandshake:
		return servererr.Mark(closed("it has probably reached maxclients"), servererr.Full)
	}
	return closed("it may have reached maxclients, or be down behind a proxy")
}

// explain adds the remedy to an error that a wrong setting causes. It goes by the text, as
// errors from scripts have no code of their own.
func (s *redisStore) explain(err error) error {
	if err == nil {
		return nil
	}
	says := func(texts ...string) bool {
		for _, text := range texts {
			if strings.Contains(err.Error(), text) {
				return true
			}
		}
		return false
	}

	err = markCause(err)
	var remedy string
	switch {
	case isFull(err):
		remedy = "close other connections, or raise maxclients"
	case says("WRONGPASS", "NOAUTH"):
		remedy = "check the user and the password, as in redis://USER:PASSWORD@HOST or redis://USER@HOST?password-file=FILE"
	case says("NOPERM", "user executing the script", "ACL failure in script"):
		err = driver.Denied(err)
		remedy = fmt.Sprintf("the user needs the rights ~%s &%s %s", s.hash, s.channel, commands)
	case says("READONLY"):
		remedy = "this is a replica; unless a fail-over is under way, connect to the primary or to its Sentinels"
	case says("MOVED "):
		remedy = "the key is on another node of a Redis Cluster; a client given to redis.New must be a ClusterClient, and a URL needs Redis 6.2 or later"
	case says("unknown command") && says("eval", "EVAL"):
		remedy = "the server must allow Lua scripts; for a Sentinel, use a URL instead of redis.New, and Redis 6.2 or later"
	case says("after non deterministic commands"):
		return errors.New("the server is too old: upgrade to Redis 5.0 or later, and leave lua-replicate-commands on")
	case says("SELECT is not allowed", "DB index is out of range"):
		remedy = "leave the database number out of the URL"
	case says("WRONGTYPE"):
		remedy = fmt.Sprintf("the key %q is used for something else; choose another with prefix=", s.hash)
	case says("NOREPLICAS"):
		remedy = "fewer replicas are connected than min-replicas-to-write requires"
	case says("x509: certificate signed by unknown authority"):
		remedy = "name the certificate of the authority with ca-file="
	case says("tls: certificate required", "tls: bad certificate", "tls: unknown certificate authority"):
		remedy = "the server requires a client certificate that it trusts; set cert-file= and key-file="
	default:
		return err
	}
	return fmt.Errorf("%w (%s)", err, remedy)
}
