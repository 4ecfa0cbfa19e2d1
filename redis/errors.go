package redis

import (
	"errors"
	"fmt"
	"strings"

	"highlander/internal/connect/driver"
)

// commands are those that a user must be allowed to call.
const commands = "+eval +evalsha +hget +hset +hdel +hlen +hgetall +publish +subscribe +select"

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

	var remedy string
	switch {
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
		remedy = "the server must allow Lua scripts; for a Sentinel, a client given to redis.New must be a FailoverClient, and a URL needs Redis 6.2 or later"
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
