package operator

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// AdviseOnRestore lists what is left to do for a record that was just restored, or returns "" if no stack is held.
func AdviseOnRestore(st state.State) string {
	text := ""
	for i, item := range attention.AfterRestore(st, 1) {
		text += fmt.Sprintf("%3d. %s: %s\n     %s\n", i+1, item.Subject, item.Problem, item.Remedy)
	}
	if text == "" {
		return ""
	}
	return "\nThis is left to do. `novaplan status` lists it too, until no stack is held.\n" + text
}

// adviseOnReplacedRecord is AdviseOnRestore for an archive that running servers have taken up. It doesn't
// ask them, because they are electing a leader.
func adviseOnReplacedRecord(archived state.State) string {
	archived.Restoration = &state.Restoration{AsOf: archived.Time, Held: slices.Sorted(maps.Keys(archived.Heads()))}
	return AdviseOnRestore(archived)
}
