package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A plan that waits is approved by its id, is replaced by a newer one of the stack, and is dropped when it is no longer
// wanted; submitting it again changes nothing.
func TestSubmittedPlanWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		submit := func(instances int) (string, *plan.Plan) {
			f.wantInstances(instances)
			plan, wanted := f.plan(), f.copySpec()
			id, err := f.c.Submit(t.Context(), planner.Submitted{
				Approval: planner.Approval{Spec: &wanted, Base: plan.Base, Digest: plan.Digest, By: "me"},
				Summary:  "some", Why: []string{"it is much"}, Folder: "/spec",
			})
			if err != nil {
				t.Fatal(err)
			}
			return id, plan
		}
		first, _ := submit(1)
		second, plan := submit(2)
		before := f.rec.State().Index
		again, _ := submit(2)
		if first == second || again != second {
			t.Errorf("ids %s, %s and %s", first, second, again)
		}
		st := f.rec.State()
		kept, ok := st.Plans.Get(second)
		if !ok || st.Plans.Len() != 1 {
			t.Fatalf("%d plans wait after index %d", st.Plans.Len(), before)
		}
		if diff := cmp.Diff([]string{"it is much"}, kept.Why); diff != "" || kept.From != "/spec" || kept.By != "me" {
			t.Errorf("%+v %s", kept, diff)
		}
		wanted := f.copySpec()
		approved, err := f.c.Approve(t.Context(), planner.Approval{
			Spec: &wanted, Base: plan.Base, Digest: plan.Digest, By: "you", Request: "r", Pending: second,
		})
		if err != nil || approved.Stale {
			t.Fatalf("approve: %+v, %v", approved, err)
		}
		if err := f.c.AwaitOperations(t.Context(), approved.Operations); err != nil {
			t.Fatal(err)
		}
		if n := f.rec.State().Plans.Len(); n != 0 {
			t.Errorf("%d plans wait after the approval", n)
		}
		f.checkConverged()

		third, _ := submit(1)
		for range 2 {
			if err := f.c.Drop(t.Context(), third, "something else was saved", "me"); err != nil {
				t.Error(err)
			}
		}
		if n := f.rec.State().Plans.Len(); n != 0 {
			t.Errorf("%d plans wait after they were dropped", n)
		}
	})
}

func TestOversizedPlanIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		large := &spec.Spec{Stack: "shop", Tenant: true,
			Keypairs: []spec.Keypair{{Address: "shop/keypair.k", PublicKey: strings.Repeat("x", 4<<20)}}}
		_, err := f.c.Submit(t.Context(), planner.Submitted{Approval: planner.Approval{Spec: large}})
		if n := f.rec.State().Chunks.Len(); n > 0 || !strings.Contains(fmt.Sprint(err), "spec_size") {
			t.Errorf("%d chunks, %v", n, err)
		}
	})
}
