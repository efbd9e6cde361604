package guestaddr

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
		var table Table
		table.Reset()
		table.EndAgentQuery("a", agent, nil)
		for _, want := range [][]hypervisor.GuestAddress{agent, lease} {
			table.SetFromHost("a", lease)
			if got := table.Lookup([]string{"a"})["a"]; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			time.Sleep(2 * agentAnswerTTL) // virtual
		}
	})
}
