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

func TestQXLImpliesSPICEFromLevelContent(t *testing.T) {
	qxl := map[string]string{"hw_video_model": "qxl"}
	for level, want := range map[uint32]bool{
		0: true, state.LevelMain: false, state.LevelContent - 1: false, state.LevelContent: true,
	} {
		if got := (state.State{Level: level}).WantsSPICE("", qxl); got != want {
			t.Errorf("level %d: %t", level, got)
		}
	}
}
