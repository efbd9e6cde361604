package reconcile_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// An adopted guest fills kvm1. One apply gives it back and creates another guest, which may fail on the other hosts.
func TestGuestThatIsGivenBackKeepsItsRoom(t *testing.T) {
	for _, othersRefuse := range []bool{false, true} {
		t.Run(fmt.Sprint("others refuse=", othersRefuse), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				big := stranger(1)
				big.MemoryMiB, f.spec.Flavors[0].RAM = 60<<10, 60<<10
				f.spec.Hosts = f.spec.Hosts[:2]
				f.wantAdopted(big)
				f.apply()
				f.spec.Instances, f.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
				f.wantInstances(1)
				if othersRefuse {
					f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm2", Method: "DefineDomain", After: time.Second})
					f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
				}
				f.tryToApply(10 * time.Minute)
				st := f.rec.State()
				if len(st.Residents("host.kvm1")) > 0 || st.OpenOperations() > 0 {
					t.Errorf("want no instance on kvm1, and no open operation:\n%s", f.dump())
				}
			})
		})
	}
}
