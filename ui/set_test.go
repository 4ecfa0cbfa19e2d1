package ui_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"highlander/highlandertest"
	"highlander/internal/ops/problems"
	"highlander/internal/test/settest"
	"highlander/internal/test/suite"
	"highlander/ui"
)

func TestAnswerHasOnlyAFewJobsOfASet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		settest.Serve(t, node, 80, 79)
		synctest.Sleep(61 * time.Minute)
		page := ui.New(ui.Of(node), ui.Options{})
		defer page.Close()

		type row struct {
			ID      string
			Problem problems.Kind
			Set     problems.SetSummary
			Spans   []struct{ Node string }
		}
		for query, extra := range map[string]string{"": "", "?search=INVOICE+070": "invoice/070", "?open=invoice/060": "invoice/060"} {
			answer := httptest.NewRecorder()
			page.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/state"+query, nil))
			var state struct{ IDs []row }
			suite.Must(t, json.Unmarshal(answer.Body.Bytes(), &state))

			rows := slices.DeleteFunc(slices.Clone(state.IDs), func(r row) bool { return r.ID == extra })
			if len(rows) != 1+50 || extra != "" && len(state.IDs) == len(rows) {
				t.Fatalf("%q: got %v, want the set, 50 jobs and %q", query, state.IDs, extra)
			}
			if want := (problems.SetSummary{Jobs: 80, Failing: 1}); rows[0].Set != want {
				t.Errorf("the set has %v, want %v", rows[0].Set, want)
			}
			if first := rows[1]; first.ID != "invoice/079" || first.Problem != problems.RunFailed || len(first.Spans) != 1 {
				t.Errorf("the first job is %+v, want the failed job with its holder", first)
			}
		}
	})
}
