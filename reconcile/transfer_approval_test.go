package reconcile_test

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
)

// A watcher applies the rest of a plan without the blocks that need approval.
func TestTransferWaitsForApproval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newClientFleet(t, 2, false)
		f.lead()
		defer f.crash()
		f.wantAdopted(stranger(1))
		f.apply()
		base := f.copySpec()
		f.wantTransfer("shop")
		p, wanted := f.plan(), f.copySpec()
		if planner.Judge(p, planner.Policy{}).Auto {
			t.Error("a guest is given away unasked")
		}
		held := planner.Withheld(p, planner.Policy{}, &base, &wanted)
		rest, _, err := f.c.Plan(t.Context(), &wanted, plan.Options{Exclude: held})
		if err != nil || len(rest.Errors)+len(rest.Changes) > 0 {
			t.Errorf("without %v: %+v, %v", held, rest, err)
		}
	})
}
