package async

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestLogShowsNoPassword(t *testing.T) {
	const url = "postgres://app:s3cret@db"
	attrs := []slog.Attr{slog.String("line", url), slog.Any("error", errors.New(url)), slog.Any("cause", errors.New("GET /feed?key=s3cret")), slog.String("error", "GET /?s3cret"), slog.Int("n", 1)}
	for name, wrap := range map[string]func(*slog.Logger) *slog.Logger{"Logger": Logger, "AtOnce": AtOnce} {
		var text strings.Builder
		log := wrap(slog.New(slog.NewTextHandler(&text, nil)))
		log.LogAttrs(t.Context(), slog.LevelInfo, url, attrs...)
		Log(log, slog.LevelInfo, url, attrs)
		Flush(log, time.Hour)

		if got := text.String(); strings.Count(got, "app:xxxxx@db") != 6 || strings.Contains(got, "s3cret") || strings.Count(got, "n=1") != 2 {
			t.Errorf("%s has written:\n%s", name, got)
		}
	}
}
