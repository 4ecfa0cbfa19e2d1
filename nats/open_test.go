package nats

import (
	"reflect"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/test/suite"
)

// Reflection also finds the handlers that a newer client adds.
func TestNewKeepsOnlyTheCallbacksOfALogin(t *testing.T) {
	forLogin := []string{"TLSCertCB", "RootCAsCB", "UserJWT", "SignatureCB", "UserInfo", "TokenHandler", "WebSocketConnectionHeadersHandler"}
	options := nats.GetDefaultOptions()
	given := reflect.ValueOf(&options).Elem()
	for field, value := range given.Fields() {
		if field.IsExported() && value.Kind() == reflect.Func {
			value.Set(reflect.MakeFunc(field.Type, nil))
		}
	}
	cluster, err := New(options, jetstream.KeyValueConfig{})
	suite.Must(t, err)
	defer func() { suite.Must(t, cluster.Close()) }()

	for field, value := range reflect.ValueOf(cluster.Store().(*natsStore).dialer.options).Fields() {
		if !field.IsExported() || value.Kind() != reflect.Func {
			continue
		}
		isKept := value.Pointer() == given.FieldByIndex(field.Index).Pointer()
		if want := slices.Contains(forLogin, field.Name); isKept != want {
			t.Errorf("%s is kept: %t, want %t", field.Name, isKept, want)
		}
	}
}
