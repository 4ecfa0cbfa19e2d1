package postgres

import (
	"crypto/fips140"
	"fmt"
)

// recoverFIPS is deferred around a call of pgx that may use MD5, which panics in FIPS 140-only mode. In that mode,
// it turns the panic into an error.
func recoverFIPS(err *error, remedy string) {
	if !fips140.Enforced() {
		return
	}
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%v; %s", cause, remedy)
	}
}
