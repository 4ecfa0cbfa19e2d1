package hooks

import (
	"fmt"
	"net/url"
	"strconv"
)

// Trouble says that a node's requests to its server have recently failed or been slow. Inspect adds it to the hints
// in its report.
type Trouble struct {
	Until int64 // in Unix milliseconds; zero if the trouble goes on, or has only just ended
}

// AddTo returns a hint, which is a URL query, with the trouble.
func (t Trouble) AddTo(hint string) string {
	return joinHints(hint, fmt.Sprint("trouble_until=", t.Until))
}

// TroubleIn returns the trouble in a hint, if it has any.
func TroubleIn(hint string) (_ Trouble, found bool) {
	values, _ := url.ParseQuery(hint) // it skips what it cannot parse
	until, err := strconv.ParseInt(values.Get("trouble_until"), 10, 64)
	return Trouble{until}, err == nil
}
