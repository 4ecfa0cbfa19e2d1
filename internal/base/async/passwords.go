package async

import (
	"log/slog"
	"slices"

	"highlander/internal/base/safeerr"
)

// withoutPasswords returns a record whose texts, errors and lists of arguments show no password.
func withoutPasswords(r slog.Record) slog.Record {
	shown := slog.NewRecord(r.Time, r.Level, safeerr.HidePasswords(r.Message), r.PC)
	for attr := range r.Attrs {
		switch value := attr.Value.Any().(type) {
		case string:
			attr = slog.String(attr.Key, safeerr.HidePasswords(value))
		case error:
			attr = slog.Any(attr.Key, safeerr.WithoutPasswords(safeerr.Of(value)))
		case []string:
			args := slices.Clone(value)
			for i, arg := range args {
				args[i] = safeerr.HidePasswords(arg)
			}
			attr = slog.Any(attr.Key, args)
		}
		shown.AddAttrs(attr)
	}
	return shown
}
