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
			inLab(t, func(t *testing.T, l *lab) {
				big := stranger(1)
				big.MemoryMiB, l.spec.Flavors[0].RAM = 60<<10, 60<<10
				l.spec.Hosts = l.spec.Hosts[:2]
				l.wantAdopted(big)
				l.apply()
				l.spec.Instances, l.spec.Removed = nil, []spec.Removed{{From: "instance.old1"}}
				l.wantInstances(1)
				if othersRefuse {
					l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm2", Method: "DefineDomain", After: time.Second})
					l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "StartDomain"})
				}
				l.tryToApply(10 * time.Minute)
				st := l.rec.State()
				if len(st.Residents("host.kvm1")) > 0 || st.OpenOperations() > 0 {
					t.Errorf("want no instance on kvm1, and no open operation:\n%s", l.dump())
				}
			})
		})
	}
}
