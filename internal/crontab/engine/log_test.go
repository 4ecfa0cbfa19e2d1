package engine

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// logText collects a log.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func TestOnlyJobsOfANamedCrontabLogTheirLeasesAtDebug(t *testing.T) {
	for name, want := range map[string][]string{
		"shop": {`INFO msg="lease acquired" id=shop `, `DEBUG msg="lease acquired" id=shop/x `, `WARN msg="lease lost" id=shop/x `},
		"":     {`INFO msg="lease acquired" id=x `},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var log logText
				logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
				node := w.serveSet("a", Config{Name: name, Logger: logger}, hourly("x", 0))
				node.cutOff()
				w.until("20m")
				for _, line := range want {
					if !log.has(line) {
						t.Errorf("the log lacks %s", line)
					}
				}
			})
		})
	}
}
