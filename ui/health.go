package ui

import (
	"fmt"
	"net/http"
	"time"

	"highlander"
)

// Health returns a handler that answers for a singleton of this process, with 200 or 503
// and a line that says why:
//
//	/healthz  503 if it runs the child though its lease has run out, or an unhealthy child
//	          or a job's run has not stopped in time: only restarting the process helps
//	/readyz   503 until this node has shown that it may renew its record, and whenever
//	          the cluster cannot tell the node who has the lease
//	/holder   200 only where the child runs, for load balancers
//
// A node that backs off or is not eligible passes /healthz and /readyz. If the process also serves
// requests of its own, use [HealthOfSupervisor], whose /readyz outlasts an outage of the cluster.
func Health(s *highlander.Singleton) http.Handler {
	return HealthOfAll(s)
}

// describeStatus returns what a probe says about one singleton.
func describeStatus(st highlander.Status) string {
	holder := fmt.Sprintf("held by %q", st.Holder.Node)
	switch {
	case !st.Known:
		holder = "its holder is unknown: the cluster does not answer"
	case st.Holder.Node == "":
		holder = "has no holder"
	}

	text := fmt.Sprintf("%s is %v here, and %s", st.ID, st.State, holder)
	if st.Hung {
		text += "\nan unhealthy child, or a run that was stopped, does not return"
	}
	return text
}

func isLive(st highlander.Status) bool {
	return !st.Hung && (st.Expires.IsZero() || time.Now().Before(st.Expires))
}
