package examples

import (
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
)

func TestBillingFollowsItsCustomersThroughADeploy(t *testing.T) {
	servers.Need(t, "postgres")
	t.Parallel()
	runtime.LockOSThread() // the replicas end with the thread that starts them
	binary := build(t, "billing")
	db := startDatabase(t)

	var addr string // of the latest replica
	startReplica := func() *process {
		addr = servers.FreeAddr()
		p := start(t, func(string) {}, "DATABASE_URL="+db.server.URL(), binary, "-addr", addr)
		eventually(t, func() error { return get("http://"+addr+"/customers", http.StatusMethodNotAllowed, "") })
		return p
	}
	request := func(method, path, schedule, zone string, status int) {
		t.Helper()
		form := url.Values{"schedule": {schedule}, "zone": {zone}}
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, strings.NewReader(form.Encode()))
		must(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := http.DefaultClient.Do(r)
		must(t, err)
		must(t, answer.Body.Close())
		if answer.StatusCode != status {
			t.Fatalf("%s %s with %v gets %s, want %d", method, path, form, answer.Status, status)
		}
	}
	awaitInvoice := func(customer int, zone string) {
		t.Helper()
		db.awaitTrue(fmt.Sprintf(`SELECT EXISTS (SELECT FROM invoices WHERE customer = %d AND day = (now() AT TIME ZONE '%s')::date)`, customer, zone))
	}
	const east, west = "Pacific/Kiritimati", "Pacific/Pago_Pago" // they never have the same date

	holder := startReplica()
	db.exec(`INSERT INTO customers (schedule, zone) VALUES ('@every 1s', 'Mars/Olympus')`)
	request("POST", "/customers", "@every 1s", east, http.StatusOK)
	awaitInvoice(2, east)

	startReplica()
	request("POST", "/customers", "61 * * * *", west, http.StatusBadRequest)
	request("PUT", "/customers/2", "@daily", "Mars/Olympus", http.StatusBadRequest)
	request("PUT", "/customers/1", "@every 1s", west, http.StatusOK)
	awaitInvoice(1, west)
	request("DELETE", "/customers/2", "", "", http.StatusOK)
	request("DELETE", "/customers/2", "", "", http.StatusNotFound)

	if code := holder.end(t, syscall.SIGTERM); code != 0 {
		t.Errorf("the exit code after SIGTERM is %d", code)
	}
	db.exec(`DELETE FROM invoices`)
	for range 2 { // the deleted customer would have had a tick between these two
		db.exec(`DELETE FROM invoices WHERE customer = 1`)
		awaitInvoice(1, west)
	}
	db.awaitTrue(`SELECT NOT EXISTS (SELECT FROM invoices WHERE customer = 2)`)
}
