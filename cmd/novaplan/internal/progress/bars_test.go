package progress

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// TestBarOfBusyGuest: migrating a busy guest transfers more than its memory size. The bar stays while data remains, and
// shows the fraction done.
func TestBarOfBusyGuest(t *testing.T) {
	screen, err := os.Create(filepath.Join(t.TempDir(), "screen"))
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	b := newBars(&Lines{w: io.Discard, begun: map[string]bool{"1": true}}, screen)
	defer b.Close()
	const mib = 1 << 20
	for _, tc := range []struct{ done, remaining int64 }{
		{100 * mib, 924 * mib}, {1500 * mib, 500 * mib}, {3000 * mib, 700 * mib},
	} {
		err := b.Report(wire.Event{
			Type: wire.EventProgress, Operation: &wire.Operation{ID: "1", Instance: "instance.db", Phase: "running"},
			Step: "migrating", Done: tc.done, Total: 1024 * mib, Remaining: tc.remaining, Rate: 100 * mib,
			DirtyRate: 96 * mib, SecondsLeft: 175,
		})
		if err != nil {
			t.Fatal(err)
		}
		one := b.open["1"]
		if one == nil || one.Completed() || one.Current() != tc.done {
			t.Fatalf("%d MiB done, %d MiB left: the bar is %+v", tc.done/mib, tc.remaining/mib, one)
		}
	}
	const want = " 2.9 GiB of 3.6 GiB, 100 MiB/s, 3 min left; its guest writes 96 MiB/s"
	if got := b.open["1"].figures.Load(); got != want {
		t.Errorf("the bar says %q, want %q", got, want)
	}
	if err := b.Report(wire.Event{Type: wire.EventProgress, Operation: &wire.Operation{ID: "1", Phase: "running"},
		Step: "arrive"}); err != nil || b.open["1"] != nil {
		t.Errorf("after the migration: %v, %v", err, b.open["1"])
	}
}
