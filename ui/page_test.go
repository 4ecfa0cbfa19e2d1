package ui_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/ui"
)

// serve serves a page under a prefix, as programs do.
func serve(t *testing.T, source ui.Source, o ui.Options) string {
	t.Helper()
	page := ui.New(source, o)
	t.Cleanup(page.Close)
	mux := http.NewServeMux()
	mux.Handle("/highlander/", http.StripPrefix("/highlander", page))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + "/highlander/"
}

type message struct {
	Cluster         string
	Error, Severity string
	Nodes           []struct{ Node string }
	IDs             []struct {
		ID    string
		Next  string
		Spans []struct {
			Node  string
			Until time.Time
		}
	}
	News []struct{ Text string }
}

// state returns what the page in a browser is told now.
func state(t *testing.T, url string) (m message) {
	t.Helper()
	answer, err := http.Get(url + "api/state")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(&m); err != nil {
		t.Fatal(err)
	}
	return m
}

func acquire(t *testing.T, n highlander.Cluster, id string) highlander.Lease {
	t.Helper()
	l, err := n.Acquire(t.Context(), id, highlander.AcquireOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestPageFollowsATakeOver(t *testing.T) {
	t.Run("with a history", func(t *testing.T) { followTakeOver(t, ui.Of, 1) })
	t.Run("only holders", func(t *testing.T) {
		followTakeOver(t, func(c highlander.Cluster) ui.Source {
			return func(ctx context.Context) (ui.View, error) {
				holders, err := c.Holders(ctx)
				return ui.View{Holders: holders}, err
			}
		}, 2)
	})
}

// followTakeOver expects so many lines of news in the end. With a history, a lease's end has one.
func followTakeOver(t *testing.T, sourceOf func(highlander.Cluster) ui.Source, lines int) {
	c := highlandertest.New()
	watcher := c.Node("watcher")
	a, other := acquire(t, c.Node("a"), "mailer"), acquire(t, c.Node("b"), "other")
	defer other.Release(t.Context())
	url := serve(t, sourceOf(watcher), ui.Options{})
	if m := state(t, url); len(m.IDs) != 2 || len(m.News) != 0 {
		t.Errorf("at first it shows %+v", m)
	}
	if err := a.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if m := state(t, url); len(m.News) != 1 || !strings.HasPrefix(m.News[0].Text, "mailer runs nowhere") {
		t.Errorf("after the release it shows %+v", m)
	}
	acquire(t, c.Node("b"), "mailer")
	m := state(t, url)
	if len(m.IDs) != 2 || m.IDs[0].ID != "mailer" || len(m.IDs[0].Spans) != 2 {
		t.Errorf("after the take-over the ids are %+v", m.IDs)
	}
	if len(m.News) != lines || !strings.HasPrefix(m.News[0].Text, "mailer moved from a#1 to b#1") {
		t.Errorf("after the take-over the news is %+v", m.News)
	}
}

// The clock stands still, as that of Windows does for milliseconds.
func TestEachAnswerComesFromALookThatBeganAfterTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes atomic.Int64
		page := newPage(t, func(context.Context) (ui.View, error) { return ui.View{}, fmt.Errorf("change %d", changes.Load()) }, ui.Options{})
		for range 2 {
			synctest.Wait()
			expectJSON(t, page, fmt.Sprint("change ", changes.Add(1)))
		}
	})
}

func TestTwoHoldersAreNews(t *testing.T) {
	first := highlander.Holder{ID: "x", Node: "a#1", Since: time.Now()}
	var holders atomic.Value
	holders.Store([]highlander.Holder{first})
	url := serve(t, func(context.Context) (ui.View, error) {
		return ui.View{Holders: holders.Load().([]highlander.Holder)}, nil
	}, ui.Options{})
	state(t, url)
	holders.Store([]highlander.Holder{first, {ID: "x", Node: "b#1", Since: time.Now()}})
	if m := state(t, url); len(m.News) != 1 || m.News[0].Text != "x runs on a#1 and b#1 at once" {
		t.Errorf("the news is %+v", m.News)
	}
}

func TestPageSaysWhyTheClusterCannotBeAsked(t *testing.T) {
	source := func(context.Context) (ui.View, error) { return ui.View{}, errors.New("the server is away") }
	if m := state(t, serve(t, source, ui.Options{})); m.Error != "the server is away" || m.Severity != "error" {
		t.Errorf("the error is %q, with severity %q", m.Error, m.Severity)
	}
}

func TestPageChangesNothingUnlessItMay(t *testing.T) {
	moved := make(chan string, 1)
	move := func(_ context.Context, id, to string) error {
		moved <- id + " to " + to
		return nil
	}
	for name, test := range map[string]struct {
		options ui.Options
		origin  string
		want    int
	}{
		"read-only":               {ui.Options{}, "", http.StatusForbidden},
		"allowed":                 {ui.Options{Move: move}, "", http.StatusNoContent},
		"allowed, from elsewhere": {ui.Options{Move: move}, "https://evil.example", http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			at := serve(t, ui.Of(highlandertest.New().Node("a")), test.options)
			request, err := http.NewRequest(http.MethodPost, at+"api/move", strings.NewReader(url.Values{"id": {"x"}, "to": {"b"}}.Encode()))
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			if test.origin != "" {
				request.Header.Set("Origin", test.origin)
			}
			answer, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			if answer.StatusCode != test.want {
				t.Errorf("the answer is %s, not %d", answer.Status, test.want)
			}
			if test.want == http.StatusNoContent && <-moved != "x to b" {
				t.Error("something else was moved")
			}
		})
	}
}

func TestFilesOfThePage(t *testing.T) {
	at := serve(t, ui.Of(highlandertest.New().Node("a")), ui.Options{})
	for file, want := range map[string]string{"": "text/html", "page.js": "javascript", "job.js": "javascript", "style.css": "text/css", "icon.svg": "image/svg", "api/state": "application/json"} {
		answer, err := http.Get(at + file)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if got := answer.Header.Get("Content-Type"); answer.StatusCode != http.StatusOK || !strings.Contains(got, want) {
			t.Errorf("%q: %s, %s", file, answer.Status, got)
		}
		if policy := answer.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%q has the policy %q", file, policy)
		}
	}
}

func TestHealth(t *testing.T) {
	c, started := highlandertest.New(), make(chan struct{})
	holder := highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(func(ctx context.Context) error {
		close(started)
		<-ctx.Done()
		return nil
	})})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = holder.Serve(ctx)
	}()
	defer func() {
		cancel()
		<-ended
	}()
	<-started
	standby := highlander.Wrap(c.Node("b"), highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(func(context.Context) error { return nil })})
	for path, want := range map[string][2]int{"/healthz": {200, 200}, "/readyz": {200, 200}, "/holder": {200, 503}} {
		for i, s := range []*highlander.Singleton{holder, standby} {
			answer := httptest.NewRecorder()
			ui.Health(s).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
			if answer.Code != want[i] {
				t.Errorf("%s of %v: %d, want %d: %s", path, s, answer.Code, want[i], answer.Body)
			}
		}
	}
}

func TestHealthOfAChildThatOutlivesItsLease(t *testing.T) {
	c, overrun, release := highlandertest.New(), make(chan struct{}, 1), make(chan struct{})
	started := make(chan struct{})
	s := highlander.Wrap(c.Node("a"), highlander.ChildSpec{ID: "x", Shutdown: time.Millisecond, Service: highlander.ServiceFunc(func(context.Context) error {
		close(started)
		<-release
		return nil
	})}, highlander.WithObserver(func(e highlander.Event) {
		if e.Kind == highlander.EventOverrun {
			select {
			case overrun <- struct{}{}:
			default: // it is repeated
			}
		}
	}))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = s.Serve(ctx)
	}()
	<-started
	c.Expire("x")
	<-overrun
	answer := httptest.NewRecorder()
	ui.Health(s).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	if answer.Code != http.StatusServiceUnavailable {
		t.Errorf("%d: %s", answer.Code, answer.Body)
	}
	cancel()
	close(release)
	<-ended
}

func TestPageNamesItsClusterWithoutThePassword(t *testing.T) {
	url := serve(t, func(context.Context) (ui.View, error) { return ui.View{}, nil }, ui.Options{Cluster: "postgres://app:two words@db/jobs"})
	if got, want := state(t, url).Cluster, "postgres://app:xxxxx@db/jobs"; got != want {
		t.Errorf("the cluster is %q, want %q", got, want)
	}
}
