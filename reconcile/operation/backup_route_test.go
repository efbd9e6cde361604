package operation

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestChooseBackupRoute(t *testing.T) {
	const now = state.LevelDrift
	for name, tc := range map[string]struct {
		facts  backupFacts
		want   backupRoute
		detour bool
	}{
		"with room":          {backupFacts{now, true, true}, routeBeside, false},
		"without room":       {backupFacts{now, true, false}, routeStream, true},
		"into a folder":      {backupFacts{now, false, true}, routeStream, false},
		"at level 12":        {backupFacts{state.LevelRealSize, true, true}, routeInPool, false},
		"folder at level 12": {backupFacts{state.LevelRealSize, false, true}, routeStream, false},
		"below level 12":     {backupFacts{state.LevelRealSize - 1, true, true}, routeDownload, false},
	} {
		if got, detour := chooseBackupRoute(tc.facts); got != tc.want || (detour != "") != tc.detour {
			t.Errorf("%s: route %d with the detour %q, want %d", name, got, detour, tc.want)
		}
	}
}
