package observe

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestOnlyAnObstacleThatMayPassIsLookedForAgain(t *testing.T) {
	const mac = "fa:16:3e:00:00:2b"
	for o, want := range map[state.Obstacle]bool{
		{Prevents: state.CanSetCPUs}:                          true,
		{Prevents: state.CanStartAfterReboot, Subject: mac}:   true,
		{Prevents: state.CanStartAfterReboot, Subject: "vdb"}: false,
		{Prevents: state.CanStartAgain, Subject: "tpm"}:       false,
		{Prevents: state.CanMove}:                             false,
	} {
		if got := isDefined(o, &hypervisor.Domain{MACs: []string{mac}}); got != want {
			t.Errorf("%+v follows from the definition: %v", o, got)
		}
	}
}
