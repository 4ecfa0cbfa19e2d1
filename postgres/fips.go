package postgres

import (
	"crypto/fips140"
	"fmt"
)

// recoverFIPS turns a panic into an error in FIPS 140-only mode. Defer it around any call of pgx that may use
// MD5, because MD5 panics in that mode.
func recoverFIPS(err *error, remedy string) {
	if !fips140.Enforced() {
		return
	}
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%v; %s", cause, remedy)
	}
}
