package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func TestLogOfLongCopy(t *testing.T) {
	const rate, seconds = 128 << 20, 32768
	var log strings.Builder
	var plain render.Palette
	l := NewLines(&log, plain)
	for s := range int64(seconds) {
		if err := l.Report(wire.Event{
			Type: wire.EventProgress, Operation: &wire.Operation{ID: "1", Instance: "instance.db", Phase: "running"},
			At: time.Unix(s, 0), Step: "sending", Done: s * rate, Remaining: (seconds - s) * rate, Rate: rate,
			SecondsLeft: seconds - s,
		}); err != nil {
			t.Fatal(err)
		}
	}
	const want = "instance.db: sending: 1.2 GiB of 4 TiB, 128 MiB/s, 9 h 5 min left"
	if lines := strings.Split(log.String(), "\n"); lines[1] != want || len(lines) < 100 || len(lines) > 150 {
		t.Errorf("nine hours gave %d lines, beginning with %q", len(lines), lines[:2])
	}
}
