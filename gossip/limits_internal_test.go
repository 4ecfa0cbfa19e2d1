package gossip

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/nodename"
	"highlander/internal/base/release"
)

func encode(t testing.TB, packets ...packet) []byte {
	t.Helper()
	var b bytes.Buffer
	encoder := gob.NewEncoder(&b)
	for _, p := range packets {
		if err := encoder.Encode(p); err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

func TestPacketThatIsTooLargeIsRefusedBeforeItsBody(t *testing.T) {
	for _, size := range []string{"\xfc\x10\x00\x00\x01", "\xfc\xff\xff\xff\xff", "\xf8"} {
		sent := append(encode(t, packet{Left: "a"}, packet{Left: strings.Repeat("b", 70_000)}), size...)
		decoder := newDecoder(iotest.OneByteReader(bytes.NewReader(sent)))
		for range 2 {
			if err := decoder.Decode(new(packet)); err != nil {
				t.Fatal(err)
			}
		}
		if err := decoder.Decode(new(packet)); !errors.Is(err, errTooLarge) {
			t.Errorf("after the size %q, the error is %v", size, err)
		}
	}
}

func TestLargestClaimsOf100000IDsFitIntoAPacket(t *testing.T) {
	const large = 1 << 62
	claim := coordinator.Claim{
		Number: large, ID: strings.Repeat("i", highlander.MaxIDLen), Meta: strings.Repeat("m", highlander.MaxMetaLen),
		Since: large, Token: large, Won: large,
		Placement: highlander.Placement{Priority: large, PreemptAfter: large, Spread: true, GoLastFor: large},
		Condition: highlander.Condition{Reason: highlander.ReasonUnhealthy, Failures: 1 << 30},
	}
	one := encode(t, packet{Message: coordinator.Message{Claims: []coordinator.Claim{claim}}})
	two := encode(t, packet{Message: coordinator.Message{Claims: []coordinator.Claim{claim, claim}}})
	if size := 100_000 * (len(two) - len(one)); size > maxPacketSize/2 {
		t.Errorf("they take %d bytes of %d", size, maxPacketSize)
	}
}

func TestStreamsOfOnePurposeDoNotCrowdOutOthers(t *testing.T) {
	var counts streamCounts
	var release func()
	var err error
	for range maxStreams[forLookup] {
		if release, err = counts.admit(forLookup); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := counts.admit(forLookup); err == nil {
		t.Error("a lookup beyond the limit is admitted")
	}
	if _, err := counts.admit(forLink); err != nil {
		t.Errorf("a link is refused: %v", err)
	}
	release()
	if _, err := counts.admit(forLookup); err != nil {
		t.Errorf("a lookup is refused after another one has ended: %v", err)
	}
}

func readGreetingFrom(r io.Reader) (greeting, error) {
	s := &stream{reader: bufio.NewReader(r)}
	err := s.readGreeting()
	return s.peer, err
}

// JSON writes each '<' as six bytes.
func TestLargestGreetingCanBeRead(t *testing.T) {
	sent := greeting{
		For: forLookup, Format: release.Format, Release: release.Name(), Label: strings.Repeat("l", 255),
		From:     coordinator.Peer{Name: strings.Repeat("<", nodename.MaxLen)},
		Question: question{ID: strings.Repeat("<", highlander.MaxIDLen), Message: strings.Repeat("<", highlander.MaxMessageLen), Nonce: 1 << 31},
	}
	line, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readGreetingFrom(bytes.NewReader(append(line, '\n'))); err != nil || got != sent {
		t.Errorf("a greeting of %d bytes is read as %+v, %v", len(line), got, err)
	}
}

func FuzzGreeting(f *testing.F) {
	for _, seed := range []string{
		`{"For":"join","Label":"highlander","From":{"Name":"a#0011223344556677","Born":1,"Addr":"127.0.0.1:1"}}` + "\n",
		`{"For":"lookup","Question":{"ID":"a","Message":"run","Nonce":1},"Format":1}` + "\n",
		`{"Format":99,"Release":"v9\n"}` + "\n", `{"Clock":"x"}` + "\n", "{", "GET / HTTP/1.1\r\n", tlsAlert, "",
		"{" + strings.Repeat(" ", 10_000) + "}\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		r := bytes.NewReader(sent)
		g, err := readGreetingFrom(r)
		if read := len(sent) - r.Len(); read > 4096 {
			t.Errorf("%d bytes were read", read)
		}
		if err != nil {
			if strings.Contains(err.Error(), "\n") {
				t.Errorf("the error has several lines: %q", err)
			}
			return
		}

		line, err := json.Marshal(g)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := parseGreeting(line); err != nil || !reflect.DeepEqual(again, g) || g.Format > release.Format {
			t.Errorf("%+v is accepted, and read back as %+v, %v", g, again, err)
		}
	})
}

func FuzzPacket(f *testing.F) {
	f.Add(encode(f, packet{Question: &question{ID: "a"}}))
	f.Add(encode(f, packet{Message: coordinator.Message{Records: []coordinator.Record{{ID: "a", Ends: make([]coordinator.End, 9)}}}}))
	f.Add([]byte("\xfc\x7f\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		var limited, plain packet
		if newDecoder(bytes.NewReader(sent)).Decode(&limited) != nil {
			return
		}
		if err := gob.NewDecoder(bytes.NewReader(sent)).Decode(&plain); err != nil || !reflect.DeepEqual(limited, plain) {
			t.Errorf("the limit changes %+v, %v into %+v", plain, err, limited)
		}
	})
}
