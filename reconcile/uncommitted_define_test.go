package reconcile_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// interruptDefinition approves the lab's plan, and kills the controller between a definition and its commit. It returns
// the host that has got the domain.
func (l *lab) interruptDefinition() (host string) {
	l.kill()
	l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if step == "define" && when == operation.Before {
			if host = l.hostName(l.only().Host); op.To != "" {
				host = l.hostName(op.To)
			}
			l.world.Inject(sim.Fault{Kind: sim.Late, Method: "DefineDomain", After: time.Minute})
			time.AfterFunc(5*time.Second, l.stop)
		}
	}
	l.startController()
	l.approve()
	time.Sleep(10 * time.Minute)
	l.kill()
	l.opts.Trace = nil
	l.world.ClearFaults("")
	return host
}

func TestWritesAfterAnUncommittedDefinitionAreKept(t *testing.T) {
	fence := func(l *lab) { l.world.SetCondition("kvm1", sim.Down); l.setMode(1, spec.ModeFenced) }
	for name, begin := range map[string]func(*lab){
		"unshelve": func(l *lab) { l.unshelves(true) },
		"create":   func(l *lab) { l.wantInstances(1) },
		"undelete": func(l *lab) {
			for _, n := range []int{1, 0} {
				l.wantInstances(n)
				l.apply()
			}
			l.wantInstances(1)
			ask(plan.Ask{Action: plan.AskUndelete, Instance: "instance.vm"})(l)
		},
		"rebuild elsewhere": func(l *lab) { l.wantInstances(1); l.expendable(); l.applyOnFirst(); fence(l) },
		"restore elsewhere": func(l *lab) { backedUpOnFirst("local")(l); fence(l); l.approve(); ask(restoreLatest)(l) },
		"rescue":            exchangesOfDisks["rescue"],
		"rebuild":           exchangesOfDisks["rebuild"],
		"restore":           exchangesOfDisks["restore"],
	} {
		for _, then := range []string{"runs", "is off", "fails"} {
			t.Run(name+" "+then, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					begin(l)
					host, in := l.interruptDefinition(), l.only()
					written := l.workByHand(host, in.UUID, 7)
					if then != "runs" {
						l.must(l.world.OpenDirect(host).DestroyDomain(t.Context(), in.UUID))
					}
					if then == "fails" {
						l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DefineDomain", Times: 1})
					}
					if l.resumeWork(); then != "fails" || !l.isInTrash(written) {
						l.checkGuestSees(in.Address, written)
					}
				})
			})
		}
	}
}
