// Package highlandertest helps to test programs that use highlander, and
// stores for it.
//
// New makes a cluster in memory whose nodes can be cut apart, frozen and
// killed. It keeps no goroutines and needs the time only for timestamps, Expire and
// placement, so it works inside testing/synctest, where a test says synctest.Wait
// instead of sleeping; it works outside of it just as well.
//
// TestCluster is the suite that every cluster must pass, also one on a new [highlander/store.Store].
package highlandertest
