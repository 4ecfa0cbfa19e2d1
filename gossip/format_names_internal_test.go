package gossip

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"testing"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// These tests pin names on the wire. JSON and gob ignore an unknown field, so after a rename the last release and
// this checkout would lose a value without an error, which the tests with real processes do not notice.
// TestParseMeta covers the metadata.

func TestPingsAndGreetingsKeepTheirNames(t *testing.T) {
	checkJSONStays(t, `{"Kind":"request","From":"a#1","To":"b#2","SentAt":7}`, ping{Kind: pingRequest, From: "a#1", To: "b#2", SentAt: 7})
	checkJSONStays(t, `{"Kind":"answer"}`, ping{Kind: pingAnswer})
	checkJSONStays(t, `{"Kind":"goodbye"}`, ping{Kind: pingGoodbye})
	checkJSONStays(t, `{"HasLoss":true}`, ping{HasLoss: true})
	checkJSONStays(t, `{"Coordinator":{"SteadySince":7}}`, greeting{Coordinator: coordinator.Peer{SteadySince: 7}})
	checkJSONStays(t, `{"Relayed":true,"Coordinator":{"Name":"a#1"}}`, greeting{Relayed: true, Coordinator: coordinator.Peer{Name: "a#1"}})
}

// checkJSONStays checks that text decodes to want. encoding/json writes the same names as it reads.
func checkJSONStays[T comparable](t *testing.T, text string, want T) {
	t.Helper()
	var got T
	if err := json.Unmarshal([]byte(text), &got); err != nil || got != want {
		t.Errorf("%s is read as %+v, %v; want %+v", text, got, err, want)
	}
}

func TestQuestionsAndAnswersKeepTheirNames(t *testing.T) {
	checkJSONStays(t, `{"Within":7}`, question{Within: 7})

	var got answer
	suite.Must(t, json.Unmarshal([]byte(`{"Awaited":["a#1"]}`), &got))
	if !slices.Equal(got.Awaited, []string{"a#1"}) {
		t.Errorf("the answer is read as %+v", got)
	}
}

// Never generate the files again: they pin the names, by which gob matches fields in both directions.
func TestPacketsKeepTheirNames(t *testing.T) {
	for name, want := range map[string]packet{
		"packet-ends.gob": {Message: coordinator.Message{
			Records: []coordinator.Record{{ID: "mailer", Ends: []coordinator.End{{Node: "a#1", Token: 5}}}},
			Ended:   []string{"a#1"},
			Contacts: &coordinator.Contacts{
				Nodes:         []coordinator.Contact{{Name: "b#2", Addr: "10.0.0.2:7946", At: 7, Missing: true, HasLapsed: true}},
				CompleteSince: 3,
			},
		}},
		"packet-peers.gob": {Message: coordinator.Message{
			Peers:        []coordinator.Peer{{Name: "a#1", Born: 3, SteadySince: 7}},
			Contacts:     &coordinator.Contacts{IsReturning: true},
			HasNewFolder: true,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			file, err := os.Open("testdata/" + name)
			suite.Must(t, err)
			defer func() { _ = file.Close() }()
			var got packet
			suite.Must(t, newDecoder(file).Decode(&got))
			if !reflect.DeepEqual(got, want) {
				t.Errorf("the packet is read as\n%+v\nwith %+v, want\n%+v\nwith %+v", got, got.Message.Contacts, want, want.Message.Contacts)
			}
		})
	}
}
