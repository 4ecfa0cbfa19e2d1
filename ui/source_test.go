package ui_test

import (
	"net/http"
	"net/url"
	"testing"

	"highlander"
	"highlander/highlandertest"
	"highlander/ui"
)

func TestPageMovesIDsOfACluster(t *testing.T) {
	cluster := highlandertest.New().Node("a")
	for name, test := range map[string]struct {
		cluster highlander.Cluster
		want    int
	}{
		"a Mover, which refuses an id without a holder": {cluster, http.StatusConflict},
		"no Mover": {struct{ highlander.Cluster }{cluster}, http.StatusForbidden},
	} {
		page := serve(t, ui.Of(test.cluster), ui.Options{Move: ui.MoveOf(test.cluster)})
		answer, err := http.PostForm(page+"api/move", url.Values{"id": {"mailer"}})
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != test.want {
			t.Errorf("%s: status %d, want %d", name, answer.StatusCode, test.want)
		}
	}
}
