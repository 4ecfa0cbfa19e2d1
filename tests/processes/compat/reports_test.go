package compat

import (
	"encoding/json"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
	"highlander/ui"
)

// An unexported field passes the API check, but go-cmp panics on it, and JSON drops it.
func TestReportsHaveOnlyExportedFields(t *testing.T) {
	seen := map[reflect.Type]bool{reflect.TypeFor[time.Time](): true, reflect.TypeFor[time.Location](): true}
	var check func(reflect.Type)
	check = func(typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		switch typ.Kind() {
		case reflect.Map:
			check(typ.Key())
			check(typ.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			check(typ.Elem())
		case reflect.Struct:
			for field := range typ.Fields() {
				if !field.IsExported() {
					t.Errorf("%v has the unexported field %s", typ, field.Name)
				}
				check(field.Type)
			}
		default:
		}
	}

	for _, report := range []any{
		highlander.Report{}, highlander.Status{}, highlander.Failures{}, highlander.Event{}, highlander.Condition{},
		highlander.PanicError{}, cron.Status{}, gossip.View{}, store.Changes{}, store.Snapshot{}, ui.View{},
	} {
		check(reflect.TypeOf(report))
	}
}

func TestReportOfAnOutageSurvivesJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, start := storetest.NewServer(), time.Now()
		clock := func() time.Duration { return time.Hour + time.Since(start) }
		node, err := store.New(server.Open(), store.Options{Clock: clock, Logger: suite.Logger()})
		suite.Must(t, err)
		defer func() { suite.Must(t, node.Close()) }()
		lease, err := node.Acquire(t.Context(), "x", highlander.AcquireOptions{})
		suite.Must(t, err)

		resume := server.Hang()
		<-lease.Done()
		resume()
		_ = lease.Release(t.Context()) // the lease is lost
		time.Sleep(time.Minute)

		report, err := node.Inspect(t.Context())
		suite.Must(t, err)
		text, err := json.Marshal(report)
		suite.Must(t, err)
		var decoded highlander.Report
		suite.Must(t, json.Unmarshal(text, &decoded))
		report.Members[0].Hint = "" // it is internal, and has never been part of the JSON
		if !reflect.DeepEqual(decoded, report) {
			t.Errorf("the report %+v is decoded as %+v", report, decoded)
		}
		if end := decoded.IDs[0].History[0]; end.Server != "unreachable" {
			t.Errorf("the lease has ended with %+v", end)
		}
	})
}
