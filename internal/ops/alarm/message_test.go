package alarm

import (
	"testing"

	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

func TestStandstillsNameTheirLines(t *testing.T) {
	hangs := func(id string, source cronline.Source) standstill {
		return standstill{id: id, problem: problems.Problem{Kind: problems.RunHangs, Subject: id, Source: source}}
	}
	m := ofStandstills([]standstill{hangs("a", cronline.Source{Line: 3, Command: "./sync"}), hangs("b", cronline.Source{}), hangs("c", cronline.Source{Line: 7})})
	if want := "a: run hangs\nline 3: ./sync\nb: run hangs\nc: run hangs\nline 7"; m.Text != want {
		t.Errorf("got %q, want %q", m.Text, want)
	}
}
