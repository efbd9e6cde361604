package libvirt

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestAgentTakesPrecedenceForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := []hypervisor.GuestAddress{{From: hypervisor.FromAgent}}
		lease := []hypervisor.GuestAddress{{From: hypervisor.FromLease}}
		var table addressTable
		table.reset()
		table.endAgentQuery("a", agent, nil)
		for _, want := range [][]hypervisor.GuestAddress{agent, lease} {
			table.setFromHost("a", lease)
			if got := table.lookup([]string{"a"})["a"]; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			time.Sleep(2 * agentAnswerTTL) // virtual
		}
	})
}
