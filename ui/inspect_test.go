package ui_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/ui"
)

func newPage(t *testing.T, source ui.Source, o ui.Options) *ui.Page {
	page := ui.New(source, o)
	t.Cleanup(page.Close)
	return page
}

// expectJSON checks that the state of a page has each of the texts.
func expectJSON(t *testing.T, page *ui.Page, texts ...string) {
	t.Helper()
	answer := httptest.NewRecorder()
	page.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/api/state", nil))
	for _, text := range texts {
		if !strings.Contains(answer.Body.String(), text) {
			t.Errorf("no %s in %s", text, answer.Body)
		}
	}
}

func release(t *testing.T, l highlander.Lease, reason highlander.Reason) {
	t.Helper()
	l.SetCondition(highlander.Condition{Reason: reason})
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestPageThatStartsAfterAnOutageShowsItUntilItIsForgotten(t *testing.T) {
	c := highlandertest.New()
	release(t, acquire(t, c.Node("a"), "mailer"), highlander.ReasonMoved)
	release(t, acquire(t, c.Node("b"), "mailer"), highlander.ReasonUnhealthy)

	watcher := c.Node("watcher")
	page := newPage(t, ui.Of(watcher), ui.Options{})
	expectJSON(t, page, `"spans":[]`, `"state":"vacant"`, `"detail":"last on b, which found the child unhealthy"`,
		"mailer moved from a#1 to b#1: a#1 was asked to move it", "mailer runs nowhere: b#1 found the child unhealthy")

	if err := watcher.Forget(t.Context(), "mailer"); err != nil {
		t.Fatal(err)
	}
	expectJSON(t, page, `"ids":[]`, `"problems":[]`)
}

func TestChangesBetweenTwoLooksAreToldOnce(t *testing.T) {
	c := highlandertest.New()
	first := acquire(t, c.Node("a"), "x")
	url := serve(t, ui.Of(c.Node("watcher")), ui.Options{})
	state(t, url)
	release(t, first, highlander.ReasonFailed)
	release(t, acquire(t, c.Node("b"), "x"), highlander.ReasonFinished)

	for range 2 {
		news := state(t, url).News
		if len(news) != 2 || news[0].Text != "x finished on b#1" || news[1].Text != "x moved from a#1 to b#1: a#1 released it after the child failed" {
			t.Errorf("the news is %+v", news)
		}
	}
}

func TestJobIsShownAndAnotherCheckpointIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		poller := acquire(t, c.Node("a"), "poller")
		defer release(t, poller, highlander.ReasonStopped)
		if err := poller.Save(t.Context(), []byte("cursor")); err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		var serving sync.WaitGroup
		defer serving.Wait()
		defer cancel()
		job := cron.Job{ID: "report", Schedule: "@hourly", Logger: suite.Logger(), Run: func(context.Context) error {
			time.Sleep(time.Second)
			return errors.New("no paper")
		}}
		serving.Go(func() { _ = cron.Wrap(c.Node("b"), job).Serve(ctx) })
		time.Sleep(90 * time.Minute)

		expectJSON(t, newPage(t, ui.Of(c.Node("watcher")), ui.Options{}),
			`"next":"2000-01-01T02:00:00Z"`, `"duration_ns":1000000000`, `"error":"no paper"`,
			`{"kind":"last run failed","severity":"error","subject":"report","count":1,`,
			`"failure":{"time":"2000-01-01T01:00:01Z","node":"b#1"`,
			`"headline":"Work is not being done (report: last run failed)."`, `"state":"running"},{"id":"report"`)
	})
}

func TestTokenIsAlsoAString(t *testing.T) {
	page := newPage(t, func(context.Context) (ui.View, error) {
		return ui.View{Holders: []highlander.Holder{{ID: "x", Node: "a", Token: 1<<53 + 1}}}, nil
	}, ui.Options{})
	expectJSON(t, page, `"token":9007199254740993,"token_string":"9007199254740993"`)
}

func TestLargeFormIsRefusedUnread(t *testing.T) {
	const size = 1 << 20
	multipartForm := func(fileSize int) (string, *bytes.Buffer) {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		_ = form.WriteField("id", "x") // a bytes.Buffer does not fail
		file, _ := form.CreateFormFile("file", "file")
		_, _ = file.Write(make([]byte, fileSize))
		_ = form.Close()
		return form.FormDataContentType(), &body
	}
	var moved []string
	page := newPage(t, ui.Of(highlandertest.New().Node("a")), ui.Options{Move: func(_ context.Context, id, _ string) error {
		moved = append(moved, id)
		return nil
	}})
	post := func(contentType string, body io.Reader) int {
		request := httptest.NewRequest(http.MethodPost, "/api/move", body)
		request.Header.Set("Content-Type", contentType)
		answer := httptest.NewRecorder()
		page.ServeHTTP(answer, request)
		return answer.Code
	}

	uploadType, upload := multipartForm(size)
	for contentType, body := range map[string]*bytes.Buffer{
		uploadType:                          upload,
		"application/x-www-form-urlencoded": bytes.NewBufferString("id=x&to=" + strings.Repeat("b", size)),
	} {
		if code := post(contentType, body); code != http.StatusRequestEntityTooLarge || body.Len() < size/2 {
			t.Errorf("%s: status %d, with %d bytes left unread", contentType, code, body.Len())
		}
	}
	if code := post(multipartForm(10)); code != http.StatusNoContent || len(moved) != 1 || moved[0] != "x" {
		t.Errorf("a small form gets status %d, and %q are moved", code, moved)
	}
}
