package state_test

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestDisplayNeedsLevelContent(t *testing.T) {
	for display, want := range map[spec.Display]uint32{
		"": state.LevelLifecycle, spec.DisplayVNC: state.LevelContent, spec.DisplaySPICE: state.LevelContent,
	} {
		s := &spec.Spec{Instances: []spec.Instance{{OnCrash: spec.OffStop}, {Display: display}}}
		if got := state.LevelOf(s, nil); got != want {
			t.Errorf("display %q: level %d, want %d", display, got, want)
		}
	}
}
