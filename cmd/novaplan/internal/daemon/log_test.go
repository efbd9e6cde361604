package daemon

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
)

func TestLogSaysWhere(t *testing.T) {
	var b bytes.Buffer
	newLogger(&b, &config.Config{LogJSON: true}, slog.LevelInfo).Info("hello", "request", "r1")
	if got := b.String(); !strings.Contains(got, `"source":"daemon/log_test.go:`) ||
		!strings.Contains(got, `"request":"r1"`) {
		t.Error(got)
	}
}
