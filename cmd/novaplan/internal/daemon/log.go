package daemon

import (
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
)

// newLogger returns the server's logger, in the configured format and with source locations.
func newLogger(w io.Writer, conf *config.Config, level slog.Leveler) *slog.Logger {
	opts := &slog.HandlerOptions{AddSource: true, Level: level, ReplaceAttr: shortSource}
	if conf.LogJSON {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// shortSource shortens a source location to its last folder, file and line.
func shortSource(groups []string, a slog.Attr) slog.Attr {
	source, ok := a.Value.Any().(*slog.Source)
	if !ok || len(groups) > 0 || a.Key != slog.SourceKey {
		return a
	}
	dir, file := filepath.Split(source.File)
	return slog.String(a.Key, fmt.Sprintf("%s/%s:%d", filepath.Base(dir), file, source.Line))
}
