package async

import (
	"log/slog"

	"highlander/internal/base/safeerr"
)

// withoutPasswords returns a record whose texts show no password, and whose errors show only what "highlander status" would.
func withoutPasswords(r slog.Record) slog.Record {
	shown := slog.NewRecord(r.Time, r.Level, safeerr.HidePasswords(r.Message), r.PC)
	for attr := range r.Attrs {
		switch value := attr.Value.Any().(type) {
		case string:
			if attr.Key == "error" {
				attr = slog.String(attr.Key, safeerr.ForStorage(value))
			} else {
				attr = slog.String(attr.Key, safeerr.HidePasswords(value))
			}
		case error:
			attr = slog.Any(attr.Key, safeerr.WithoutPasswords(safeerr.Of(value)))
		}
		shown.AddAttrs(attr)
	}
	return shown
}
