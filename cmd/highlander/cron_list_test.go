package main

import (
	"strings"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
)

func TestCronListNamesTheFormerIDOfARenamedLine(t *testing.T) {
	state := `{"origin":{"new_id":"` + cronline.Digest("shop/new") + `"}}`
	report := highlander.Report{IDs: []highlander.IDStatus{{ID: "shop/old", Checkpoint: []byte(state)}}}
	for id, want := range map[string]string{"shop/new": `listed as "shop/old"`, "shop/other": "has no job"} {
		if err := notListed(report, id); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, want %q", id, err, want)
		}
	}
}
