package postgres

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
)

func TestMeaningOfARefusedLogin(t *testing.T) {
	fatal := func(code, message string) error {
		return &pgconn.PgError{Severity: "FATAL", Code: code, Message: message}
	}
	unencrypted := fatal("28000", `no pg_hba.conf entry for host "10.0.0.1", user "app", database "app", no encryption`)
	password := fatal("28P01", "Passwort-Authentifizierung für Benutzer »app« fehlgeschlagen")
	for _, tt := range []struct {
		err              error
		isDenied, isFull bool
	}{
		{err: password, isDenied: true},
		{err: errors.Join(unencrypted, password), isDenied: true},
		{err: fatal("28000", `PAM authentication failed for user "app"`), isDenied: true},
		{err: fatal("28000", "LDAP-Authentifizierung für Benutzer »app« fehlgeschlagen"), isDenied: true},
		{err: unencrypted},
		{err: fatal("28000", `pg_hba.conf rejects connection for host "10.0.0.1", user "app", database "app", SSL encryption`)},
		{err: fatal("28000", `role "app" is not permitted to log in`)},
		{err: fatal("28000", `certificate authentication failed for user "app"`)},

		// PgBouncer
		{err: fatal("08P01", "password authentication failed"), isDenied: true},
		{err: fatal("08P01", "SASL authentication failed"), isDenied: true},
		{err: fatal("08P01", "no more connections allowed (max_client_conn)"), isFull: true},
		{err: fatal("08P01", "client connections exceeded (max_db_client_connections)"), isFull: true},
		{err: fatal("08P01", "client connections exceeded (max_user_client_connections)"), isFull: true},
		{err: fatal("08P01", "pooler is shutting down")},

		// pgcat
		{err: fatal("58000", "could not get connection from the pool - AllServersDown"), isFull: true},
	} {
		marked := markCause(tt.err)
		if isFull := servererr.CauseOf(marked) == servererr.Full; isFull != tt.isFull || servererr.IsDenied(marked) != tt.isDenied {
			t.Errorf("%v: full is %v, and denied is %v", tt.err, isFull, servererr.IsDenied(marked))
		}
		if tt.isFull && isRefusal(tt.err) {
			t.Errorf("%v: counts as a refusal of the statement", tt.err)
		}
		if mayRetry(redial.Host{Err: tt.err}) == tt.isDenied {
			t.Errorf("%v: the login is retried: %v", tt.err, tt.isDenied)
		}
	}
}
