package mysql

import (
	"crypto/fips140"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"highlander/internal/connect/driver"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
)

// Error numbers, which MySQL and MariaDB share.
const (
	errRecordChanged          = 1020
	errTooManyConnections     = 1040
	errDatabaseAccessDenied   = 1044
	errLoginDenied            = 1045
	errNoDatabase             = 1046
	errUnknownDatabase        = 1049
	errSyntax                 = 1064
	errHostBlocked            = 1129
	errHostDenied             = 1130
	errTableAccessDenied      = 1142
	errNoSuchTable            = 1146
	errPacketTooLarge         = 1153
	errDuringCommit           = 1180 // also a conflict in a group
	errUnknownVariable        = 1193
	errTooManyUserConnections = 1203
	errLockWaitTimeout        = 1205
	errDeadlock               = 1213 // also a conflict in Galera
	errUserLimitReached       = 1226
	errSubqueryRows           = 1242
	errLoginDeniedNoPassword  = 1698
	errReadOnlyTransaction    = 1792
	errMustSetPassword        = 1820
	errPasswordExpired        = 1862
	errGroupConflict          = 3101
	errInsecureTransport      = 3159
)

// Error numbers that only one of the two servers sends to a client that logs in.
const (
	errAccountLocked         = 3118
	errAccountBlocked        = 3955 // by FAILED_LOGIN_ATTEMPTS
	errAccountBlockedMariaDB = 4150 // by max_password_errors
	errAccountLockedMariaDB  = 4151
)

// errorNumber returns the number of the server's error, or 0 for any other error and for nil.
func errorNumber(err error) uint16 {
	if serverErr, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return serverErr.Number
	}
	return 0
}

// markCause marks an error with which the server says that it is full or locked, or has rejected the password.
func markCause(err error) error {
	switch errorNumber(err) {
	case errTooManyConnections, errTooManyUserConnections, errUserLimitReached:
		return servererr.Mark(err, servererr.Full)
	case errLockWaitTimeout:
		return servererr.Mark(err, servererr.Locked)
	case errLoginDenied, errLoginDeniedNoPassword:
		return servererr.Deny(err)
	}
	return err
}

// explain adds the remedy to an error that a setting causes.
func (s *source) explain(err error) error {
	if errorNumber(err) == errTableAccessDenied {
		err = driver.Denied(err)
	}
	if errors.Is(err, mysql.ErrInvalidConn) { // as from a proxy whose server is down
		err = redial.Unreachable(err)
	}
	if remedy := s.remedy(err); remedy != "" {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	return err
}

func (s *source) remedy(err error) string {
	_, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err)
	_, isOtherHost := errors.AsType[x509.HostnameError](err)
	switch {
	case isForbiddenByFIPS(err):
		return "in FIPS 140-only mode, use caching_sha2_password with TLS, or a client certificate and no password"
	case errors.Is(err, errDefaultTLS):
		return "repair TLS on the server, or add tls=false to the URL or DSN to connect without encryption"
	case isOtherHost:
		return "use a host name that the certificate has, or ssl-mode=VERIFY_CA with ca-file="
	case isUntrusted:
		return "name the certificate of the authority with ca-file="
	case errors.Is(err, mysql.ErrInvalidConn):
		return "the server or the network has closed the connection"
	case errors.Is(err, mysql.ErrNoTLS):
		return "enable TLS on the server, or connect without it"
	}

	switch errorNumber(err) {
	case errLoginDenied:
		return "check the user, the password, and whether the account requires TLS"
	case errTooManyConnections, errTooManyUserConnections:
		return "raise the limit, or close idle connections of other clients"
	case errNoDatabase:
		return "name a database in the DSN"
	case errUnknownDatabase:
		return "create the database, or correct its name"
	case errDatabaseAccessDenied, errTableAccessDenied:
		return fmt.Sprintf("check the name of the database, and grant SELECT, INSERT, UPDATE and DELETE on table %v", s.table)
	case errPacketTooLarge:
		return "raise max_allowed_packet to 16 KiB or more"
	case errUnknownVariable:
		return "the driver sends parameters that it does not know to the server: remove this one from the URL or DSN"
	case errLockWaitTimeout:
		return fmt.Sprintf("table %v is locked by a backup, LOCK TABLES or an open transaction; give mysqldump --single-transaction", s.table)
	case errReadOnlyTransaction:
		return "the sessions of this pool are read-only: use one that may write"
	case errInsecureTransport:
		return "use tls=true or ca-file= in the URL or DSN"
	}
	return ""
}

// isForbiddenByFIPS reports whether a login needs SHA-1 in FIPS 140-only mode: for mysql_native_password, or to
// encrypt a password without TLS.
func isForbiddenByFIPS(err error) bool {
	return fips140.Enforced() && (errors.Is(err, mysql.ErrNativePassword) || strings.Contains(fmt.Sprint(err), "FIPS 140-only"))
}
