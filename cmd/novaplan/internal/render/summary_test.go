package render

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Somebody else's approved create that has not begun has no row when a plan takes it back.
func TestSummaryCountsWithdrawnOperations(t *testing.T) {
	create := []wire.Change{{Address: "instance.b", Action: "create"}}
	for want, p := range map[string]*wire.Plan{
		"0 to terminate. WITHDRAWS 2 operations approved earlier.\n": {
			Changes: create, Cancel: []string{"2.1", "2.2"}, Summary: wire.Summary{Create: 1},
		},
		"Plan: 1 operation to finish or withdraw; 0 to migrate, 0 to interrupt, 0 to terminate.\n": {
			Cancel: []string{"2.1"},
		},
	} {
		var text strings.Builder
		if err := Plan(&text, p, Options{}); err != nil || !strings.HasSuffix(text.String(), want) {
			t.Errorf("%q, %v; want it to end in %q", text.String(), err, want)
		}
	}
}
