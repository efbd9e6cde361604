package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// TestRecordAndStampAgree: a redefinition writes a stamp that matches the record, and is resumed if the controller is
// killed during it.
func TestRecordAndStampAgree(t *testing.T) {
	for _, killed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			reached := make(chan struct{}, 1)
			if killed {
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					if op.Action == state.Redefine && step == "define" && when == operation.After {
						select {
						case reached <- struct{}{}:
						default:
						}
						time.Sleep(time.Second) // of virtual time: the kill comes first
					}
				}
			}
			f.startController()
			f.wantInstances(1)
			f.apply()
			f.spec.Moved = []spec.Moved{{From: "instance.vm[0]", To: `instance.vm["a"]`}}
			f.spec.Instances[0].Address = `instance.vm["a"]`
			if killed {
				f.approve()
				<-reached
				f.kill()
				f.startController()
			}
			f.apply()
			defer f.kill()
			f.checkConverged()
			in, _ := f.rec.State().Instances.Get(`instance.vm["a"]`)
			for _, d := range f.world.Truth().Domains {
				if d.Stamp.Generation != 2 || in.Generation != 2 || d.Stamp.Address != `instance.vm["a"]` {
					t.Errorf("stamped %d as %s, recorded %d; want 2 of both",
						d.Stamp.Generation, d.Stamp.Address, in.Generation)
				}
			}
		})
	}
}

// TestHostsAreGivenBack: a host that left the spec is released by a controller that never saw its block, and is
// forgotten; all of them are after a destroy, as soon as the trash is empty.
func TestHostsAreGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		f.wantInstances(0)
		f.apply()
		f.spec.Hosts = f.spec.Hosts[:2]
		f.c.Halt()
		ids := f.approve()
		f.kill()
		f.startController()
		defer func() { f.kill() }()
		if err := f.c.AwaitOperations(t.Context(), ids); err != nil {
			t.Fatal(err)
		}
		f.checkConverged()
		if n := f.rec.State().Hosts.Len(); n != 2 {
			t.Errorf("%d hosts in the record\n%s", n, f.dump())
		}
		f.wantInstances(2)
		f.apply()
		f.destroy()
		if n := f.rec.State().Hosts.Len(); n != 2 || f.runningTotal() != 0 {
			t.Errorf("%d hosts in the record, %d guests: their disks are in the trash\n%s",
				n, f.runningTotal(), f.dump())
		}
		f.kill() // the next controller knows the hosts only from the record
		f.startController()
		f.passDays(1)
		f.destroy()
		if n := f.rec.State().Hosts.Len(); n != 0 {
			t.Errorf("%d hosts in the record\n%s", n, f.dump())
		}
		f.checkInvariants()
	})
}

// TestRedefinedGuestIsPutRightOnce: the guest keeps running with its old configuration, which must not cause a
// redefinition in every plan.
func TestRedefinedGuestIsPutRightOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		h, err := f.world.Open(t.Context(), hypervisor.Target{Name: "kvm1", URI: "sim://kvm1"})
		if err != nil {
			t.Fatal(err)
		}
		in, _ := f.rec.State().Instances.Get("instance.vm[0]")
		d, err := h.GetDomain(t.Context(), in.UUID)
		if err != nil {
			t.Fatal(err)
		}
		def := hypervisor.Definition{UUID: d.UUID, Name: d.Name, Stamp: *d.Stamp, VCPUs: 7, MemoryMiB: d.MemoryMiB}
		if err := h.DefineDomain(t.Context(), def); err != nil {
			t.Fatal(err)
		}
		if p := f.plan(); len(p.Operations) != 1 || p.Operations[0].Action != state.Redefine {
			t.Fatalf("an edited definition: %+v", p.Operations)
		}
		f.apply()
		f.checkConverged()
	})
}
