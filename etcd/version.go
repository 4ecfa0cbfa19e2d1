package etcd

import (
	"context"
	"errors"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// recommendedVersions also check rights and the quota in nested transactions. This package does not
// depend on that, so a release without those checks causes no warning.
const recommendedVersions = "3.5.33, 3.6.14, 3.7.1, or a later one of their lines"

// warnOfOldVersion asks a member for its version, and logs a warning if that is too old.
// After an error the next Watch asks again.
func (s *etcdStore) warnOfOldVersion(ctx context.Context, c *connection) {
	if s.versionChecked.Load() {
		return
	}
	member, err := etcdserverpb.NewMaintenanceClient(c.grpc).Status(ctx, &etcdserverpb.StatusRequest{})
	if err != nil || s.versionChecked.Swap(true) {
		return
	}
	if isTooOld(member.Version) {
		s.log.Warn("etcd is too old: its watches may miss a deletion; upgrade it", "version", member.Version,
			"needed", "3.4.36, 3.5.18, or a later one", "recommended", recommendedVersions)
	}
}

// isTooOld reports whether a version lacks the fix for https://github.com/etcd-io/etcd/issues/19179.
func isTooOld(version string) bool {
	v, err := semver.NewVersion(version)
	if err != nil {
		return false
	}
	fixed := semver.Version{Major: 3, Minor: 5, Patch: 18}
	if v.Minor == 4 {
		fixed = semver.Version{Major: 3, Minor: 4, Patch: 36}
	}
	return v.LessThan(fixed)
}

var errKine = errors.New("the server is kine, which supports only the requests of Kubernetes: use kubernetes://, or a real etcd")

// isKine reports whether the server calls itself kine, the substitute for etcd in k3s. Kine refuses to
// update a record. On an SQL database it also omits the Version of keys, so that all records look
// deleted, and a node would wait without any error.
func isKine(ctx context.Context, c *connection) bool {
	list, err := etcdserverpb.NewClusterClient(c.grpc).MemberList(ctx, &etcdserverpb.MemberListRequest{})
	return err == nil && len(list.Members) == 1 && list.Members[0].Name == "kine"
}
