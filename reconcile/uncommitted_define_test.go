package reconcile_test

import (
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestWritesAfterAnUncommittedDefinitionAreKept(t *testing.T) {
	fence := func(f *fleet) { f.world.SetCondition("kvm1", sim.Down); f.setMode(1, spec.ModeFenced) }
	for name, begin := range map[string]func(*fleet){
		"unshelve": func(f *fleet) { f.unshelves(true) },
		"create":   func(f *fleet) { f.wantInstances(1) },
		"undelete": func(f *fleet) {
			for _, n := range []int{1, 0} {
				f.wantInstances(n)
				f.apply()
			}
			f.wantInstances(1)
			ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(f)
		},
		"rebuild elsewhere": func(f *fleet) { f.wantInstances(1); f.expendable(); f.applyOnFirst(); fence(f) },
		"restore elsewhere": func(f *fleet) { backedUpOnFirst("local")(f); fence(f); f.approve(); ask(restoreLatest)(f) },
		"rescue":            exchangesOfDisks["rescue"],
		"rebuild":           exchangesOfDisks["rebuild"],
		"restore":           exchangesOfDisks["restore"],
	} {
		for _, then := range []string{"runs", "is off", "fails"} {
			t.Run(name+" "+then, func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					begin(f)
					host, in := f.interruptDefinition(), f.only()
					written := f.workByHand(host, in.UUID, 7)
					if then != "runs" {
						f.must(f.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
					}
					if then == "fails" {
						f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
					}
					if f.resumeWork(); then != "fails" || !f.isInTrash(written) {
						f.checkGuestSees(in.Address, written)
					}
				})
			})
		}
	}
}
