package kubernetes

import (
	"regexp"
	"strings"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"highlander/store"
)

const (
	ownerLabel  = "app.kubernetes.io/managed-by"
	owner       = "highlander"
	prefixLabel = "highlander/prefix"

	// beatAnnotation has the renewal counter of a live session, whose holderIdentity says
	// "beat":0. kube-state-metrics makes a time series of each value of holderIdentity, so
	// that must not change with each renewal. Nodes that do not know the annotation detect
	// renewals by the resourceVersion.
	beatAnnotation = "highlander/beat"

	// maxPrefixLen keeps the name of an object within 253 bytes, with a key of 200.
	maxPrefixLen = 40
)

// layout maps the records of one cluster to Lease objects.
type layout struct {
	prefix string // of the cluster; may be ""
}

// namePrefix returns what the names of the cluster's objects begin with. That of one cluster
// is never the beginning of another's.
func (l layout) namePrefix() string {
	if l.prefix == "" {
		return "highlander."
	}
	return "highlander-" + l.prefix + "."
}

// selector returns the label selector of the cluster's objects.
func (l layout) selector() string {
	if l.prefix == "" {
		return ownerLabel + "=" + owner + ",!" + prefixLabel
	}
	return ownerLabel + "=" + owner + "," + prefixLabel + "=" + l.prefix
}

// owns reports whether the selector matches an object.
func (l layout) owns(o *coordination.Lease) bool {
	return o.Labels[ownerLabel] == owner && o.Labels[prefixLabel] == l.prefix
}

// object returns the object for a record. Its revision includes the UID: with the
// version alone, an update of a deleted object would create it again.
func (l layout) object(r store.Record) *coordination.Lease {
	version, uid, _ := strings.Cut(r.Revision, "/")
	value, beat := cutBeat(r)
	o := &coordination.Lease{
		Name:            l.namePrefix() + strings.ReplaceAll(r.Key, "/", "."),
		Labels:          map[string]string{ownerLabel: owner},
		ResourceVersion: version,
		UID:             types.UID(uid),
		Spec: coordination.LeaseSpec{
			HolderIdentity: &value,               // kubectl shows it
			RenewTime:      new(meta.NowMicro()), // the server ignores a write that changes nothing
		},
	}
	if l.prefix != "" {
		o.Labels[prefixLabel] = l.prefix
	}
	if beat != "" {
		o.Annotations = map[string]string{beatAnnotation: beat}
	}
	return o
}

// record returns the record in an object. An object with another name prefix has none.
func (l layout) record(o *coordination.Lease) (r store.Record, ok bool) {
	name, ok := strings.CutPrefix(o.Name, l.namePrefix())
	r = store.Record{
		Key:      strings.ReplaceAll(name, ".", "/"),
		Revision: o.ResourceVersion + "/" + string(o.UID),
		Value:    "-", // somebody has removed the value
	}
	if value := o.Spec.HolderIdentity; value != nil && *value != "" {
		r.Value = *value
	}
	if beat := o.Annotations[beatAnnotation]; beat != "" {
		r.Value = strings.Replace(r.Value, beatField+"0", beatField+beat, 1)
	}
	return r, ok
}

// beatField cannot occur inside a JSON string, where its quotes would be escaped.
const beatField = `,"beat":`

var beatPattern = regexp.MustCompile(beatField + `(\d+)`)

// cutBeat returns the value of a live session with a beat of 0, and its real beat. Other
// values are returned unchanged. An ended session keeps its beat, as it may be that of a node
// that does not know the annotation, and would take the lower beat for a restored backup.
func cutBeat(r store.Record) (value, beat string) {
	at := beatPattern.FindStringSubmatchIndex(r.Value)
	if at == nil || !strings.HasPrefix(r.Key, "node/") || strings.Contains(r.Value, `,"ended":true`) {
		return r.Value, ""
	}
	start, end := at[2], at[3]
	return r.Value[:start] + "0" + r.Value[end:], r.Value[start:end]
}
