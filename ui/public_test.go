package ui

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/connect/pagetoken"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
)

// publicTexts are the texts of a message that anybody may see. Add a new field here only if it cannot
// contain a command or its output, and otherwise clear it in message.public.
var publicTexts = strings.Fields(`
	message.Title message.Cluster message.Error message.Token message.Severity message.Headline
	Problem.Kind Problem.Severity Problem.Subject Source.File Item.Text
	Node.State Node.Actions Member.Node Member.Addr Member.Release Member.Hint
	MemberWarnings.Quorum MemberWarnings.Folder MemberWarnings.Port
	row.ID row.Meta row.Next row.Problem row.Severity row.ForgetCommand row.State
	span.Node span.TokenString gap.Cause Failure.Node LeaseEnd.Node LeaseEnd.Reason LeaseEnd.Server
	Status.Schedule Status.Zone Status.Crontab Status.File Result.ID Result.Outcome Result.Node Result.Background`)

// fillTexts sets each text that v can reach to the name of its field.
func fillTexts(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("{" + name + "}")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillTexts(v.Elem(), name)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillTexts(v.Index(0), name)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				fillTexts(value, v.Type().Name()+"."+field.Name)
			}
		}
	}
}

func TestRequestWithoutTheTokenSeesOnlyTheListedTexts(t *testing.T) {
	var m message
	fillTexts(reflect.ValueOf(&m).Elem(), "")
	failed := cron.Status{Results: []cron.Result{{Tick: time.Unix(1, 0), Started: time.Unix(1, 0), Attempts: 1, Node: "a", Outcome: cron.Failed, Error: "{Result.Error}"}}}
	m.News = append(m.News, problems.WithJobChanges(nil, problems.JobChanges("backup", failed, nil))...)
	encode := func(m message) string {
		text, err := json.Marshal(m)
		suite.Must(t, err)
		return string(text)
	}
	whole := encode(m)

	public := encode(m.public(pagetoken.Missing))
	for _, rest := range strings.Split(strings.ReplaceAll(public, `{"`, ""), "{")[1:] {
		if name, _, _ := strings.Cut(rest, "}"); name != "" && !slices.Contains(publicTexts, name) {
			t.Errorf("%s is shown", name)
		}
	}
	if !strings.Contains(public, `"backup failed on a"`) || !strings.Contains(whole, "{Failure.Output}") || encode(m) != whole {
		t.Errorf("the public message is\n%s\nand the whole message has become\n%s", public, encode(m))
	}
}
