package store_test

import (
	"testing"
	"testing/synctest"

	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestHintShowsThoughItsNodeHasNeverAskedForALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := store.New(storetest.NewServer().Open(), store.Options{Name: "a", Logger: suite.Logger()})
		suite.Must(t, err)
		defer func() { suite.Must(t, node.Close()) }()

		hooks.NodeOf(node).Publish("aside")
		_, err = node.Inspect(t.Context()) // the first call that uses the store
		suite.Must(t, err)
		synctest.Wait()

		report, err := node.Inspect(t.Context())
		suite.Must(t, err)
		if len(report.Members) != 1 || report.Members[0].Hint != "aside" {
			t.Errorf("the members are %+v", report.Members)
		}
	})
}
