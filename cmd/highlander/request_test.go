package main

import (
	"strings"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
)

func TestForgetNamesThePausesThatRemain(t *testing.T) {
	job := func(id, fields string) highlander.IDStatus {
		return highlander.IDStatus{ID: id, Checkpoint: []byte(`{"cron":1,"last":"2027-03-01T00:00:00Z"` + fields + "}")}
	}
	const inShop = `,"origin":{"crontab":"shop"}`
	report := highlander.Report{IDs: []highlander.IDStatus{
		{ID: "worker"},
		job("active", ""),
		job("paused", `,"paused":true`),
		{ID: "shop", Checkpoint: []byte(cronline.Header + cronline.PauseMark)},
		job("shop/follows", inShop+`,"paused":true,"by_crontab":true`),
		job("shop/paused", inShop+`,"paused":true`),
	}}

	for id, paused := range map[string]string{"worker": "", "active": "", "paused": "paused", "shop": "shop shop/paused"} {
		var want strings.Builder
		for name := range strings.FieldsSeq(paused) {
			want.WriteString(name + " is paused, and will still be paused if it returns\n")
		}
		if got := lastingPauses(report, id); got != want.String() {
			t.Errorf("forget %s: got %q, want %q", id, got, want.String())
		}
	}
}
