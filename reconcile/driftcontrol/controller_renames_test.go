package driftcontrol

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestOnlyNewMovedBlocksBringHousekeepingForward(t *testing.T) {
	st := state.State{Desired: state.NewDesired(&spec.Spec{Moved: []spec.Moved{{From: "volume.a", To: "volume.b"}}})}
	c, later := &driftController{index: 1}, time.Now().Add(time.Hour)
	for _, wantsSooner := range []bool{true, false} {
		c.housekeepingAt = later
		if c.followRenames(st); c.housekeepingAt.Before(later) != wantsSooner {
			t.Errorf("housekeeping is due at %s; want it sooner: %t", c.housekeepingAt, wantsSooner)
		}
	}
}
