package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestNodeWithoutAClusterWarnsInAContainer(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "set")
	for bind, warns := range map[string]bool{"": true, "127.0.0.1:0": false} {
		var log bytes.Buffer
		c, err := open(t.Context(), Config{Bind: bind, Label: t.Name(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		_ = c.Close() // which flushes the log
		if strings.Contains(log.String(), `level=WARN msg="this cluster covers only this machine`) != warns {
			t.Errorf("with Bind %q the log is:\n%s", bind, &log)
		}
	}
}
