// Package pods tests the manifests of deploy/kubernetes in real pods. The script cluster.sh
// provides the cluster, and can be used by hand.
//
// The programs in the pods report each [Run] to the test. All pods are on one machine, so their
// times can be compared.
package pods

import "time"

// WitnessAddr is the UDP address, on the cluster's node, to which programs send a [Run] as JSON.
const WitnessAddr = "10.244.0.1:9999"

// Values of Run.Work that are not the id of a lease.
const (
	AnswerOf  = "answer of "  // with a Service's name: a pod has answered a request to it
	FailureOf = "failure of " // likewise: a request has failed
	StartOf   = "start of "   // with a pod's name: the program that runs on every replica has started
)

// Run is a time during which a pod did some work. Reports that differ only in their times are
// parts of one run.
type Run struct {
	Work        string // the id
	Pod         string
	Token       uint64
	Tick        string // of a scheduled job, or the number and the error of a failed request
	From, Until time.Time
}
