package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestANightOfBackupsHidesNoOtherOperation(t *testing.T) {
	all := []*state.Operation{{ID: "1-1", Action: state.Reboot, Phase: state.Done}}
	for phase, n := range map[state.Phase]int{state.Running: 3, state.Failed: 4, state.Pending: 50, state.Done: 50} {
		for range n {
			all = append(all, &state.Operation{
				ID: fmt.Sprint("2-", len(all)), Action: state.SnapshotOrBackup, Kind: state.MakeBackup, Phase: phase,
				Ended: time.Unix(1, 0),
			})
		}
	}
	got := map[string]int{}
	for _, o := range selectUrgent(all, 10) {
		got[fmt.Sprint(o.Action, " ", o.Phase)]++
	}
	want := map[string]int{"reboot done": 1, "snapshot running": 3, "snapshot failed": 4, "snapshot pending": 2}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("operations (-want +got):\n%s", diff)
	}
}
