package connect

import (
	"os"
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile"
)

// touchRecord opens a record for writing, which adds to its log.
func touchRecord(t *testing.T, loc Location) {
	t.Helper()
	s, err := OpenWriter(t.Context(), loc, cluster.Options{Fleet: loc.Fleet}, reconcile.Options{})
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func mustPreload(t *testing.T, loc Location) *Preload {
	t.Helper()
	if platform.AddressSpaceLimited() {
		t.Skip("nothing is read ahead under ulimit -v")
	}
	ahead := StartPreload(t.Context(), &cli.Context{}, loc.Dir, false)
	if ahead == nil {
		t.Fatal("nothing is read ahead")
	}
	return ahead
}

func TestAPreloadIsUsedOnlyForThePresentRecord(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		meanwhile func(t *testing.T, loc *Location)
		used      bool
	}{
		"nothing happens":            {func(*testing.T, *Location) {}, true},
		"somebody applies":           {func(t *testing.T, loc *Location) { touchRecord(t, *loc) }, false},
		"the spec is for real hosts": {func(_ *testing.T, loc *Location) { loc.Simulate = false }, false},
		"the record is removed": {func(t *testing.T, loc *Location) {
			if err := os.RemoveAll(loc.RecordDir()); err != nil {
				t.Fatal(err)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			loc := Location{Dir: t.TempDir(), Fleet: "demo", Simulate: true}
			touchRecord(t, loc)
			ahead := mustPreload(t, loc)
			<-ahead.done
			tc.meanwhile(t, &loc)
			st, hosts, used := ahead.finish(loc)
			if used != tc.used || used && (st.Fleet != "demo" || hosts.Close() != nil) {
				t.Errorf("used: %v, fleet %q", used, st.Fleet)
			}
		})
	}
}

func TestTheRecordIsReadAgainAfterAStop(t *testing.T) {
	t.Parallel()
	loc := Location{Dir: t.TempDir(), Fleet: "demo", Simulate: true}
	touchRecord(t, loc)
	ahead := mustPreload(t, loc)
	ahead.AsBackground().Stop()
	s, err := OpenPreloaded(t.Context(), loc, ahead)
	if err != nil || s.Peer.Fleet != "demo" || s.Close() != nil {
		t.Fatalf("the record was not read again: %v", err)
	}
	touchRecord(t, loc)
}
