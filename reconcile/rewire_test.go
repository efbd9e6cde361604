package reconcile_test

import (
	"bytes"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// checkWired fails unless the guests, their filters and their config drives have the NICs of the record.
func (f *fleet) checkWired() {
	f.t.Helper()
	for _, d := range stampedDomains(f.world.Truth()) {
		in, _ := f.rec.State().Instances.Get(d.Stamp.Address)
		var drive bytes.Buffer
		pool := hypervisor.Pool{Path: in.Pool.Path, Shared: in.Pool.Shared}
		file := path.Base(in.Disks[len(in.Disks)-1].Path)
		if err := f.world.OpenDirect(d.Host).DownloadVolume(f.t.Context(), pool, file, &drive, nil); err != nil {
			f.t.Fatal(err)
		}
		if len(d.MACs) != len(in.NICs) || len(d.Filters) != len(in.NICs) {
			f.t.Errorf("%s has %v and filters %v, the record %+v", in.Address, d.MACs, d.Filters, in.NICs)
		}
		for _, n := range in.NICs {
			at, bridge := slices.Index(d.MACs, n.MAC), f.rec.State().Desired.Index.Networks[n.Network].Bridge
			if at < 0 || d.Plugs[at].Source != bridge ||
				!slices.Equal(d.Filters[n.MAC].Addresses, slices.Collect(n.IPs)) {
				f.t.Errorf("%s lacks %+v: %v %v %v", in.Address, n, d.MACs, d.Plugs, d.Filters)
			}
			for ip := range n.IPs {
				if !bytes.Contains(drive.Bytes(), []byte(`"`+ip+"/")) {
					f.t.Errorf("the config drive of %s lacks %s", in.Address, ip)
				}
			}
		}
	}
}

// withTwoNICs runs a test on twoNICs, applied.
func withTwoNICs(t *testing.T, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.twoNICs()
		f.apply()
		test(f)
	})
}

// checkRewiresFailed fails unless two rewires have failed with a text, and have left the old NICs.
func (f *fleet) checkRewiresFailed(text string) {
	f.t.Helper()
	failed := 0
	for _, op := range f.rec.State().Operations.All() {
		if op.Action == state.Rewire && op.Phase == state.Failed && strings.Contains(op.Error, text) {
			failed++
		}
	}
	if in, _ := f.vm(0); failed != 2 || in.NICs[1].Name != "back" {
		f.t.Errorf("%d have failed with %q, and left %+v\n%s", failed, text, in.NICs, f.dump())
	}
	f.checkWired()
}

func TestRewireWhileItRuns(t *testing.T) {
	withTwoNICs(t, func(f *fleet) {
		f.otherNICs()
		f.spec.Networks = slices.Delete(slices.Clone(f.spec.Networks), 1, 2) // The network goes with its last NIC.
		f.apply()
		f.checkConverged()
		f.checkWired()
	})
}

// Whichever definition fails in a swap, the hosts have the addresses of the record, and the next apply ends it.
func TestAddressesAreSwapped(t *testing.T) {
	for _, host := range []string{"", "kvm1", "kvm2"} {
		withTwoNICs(t, func(f *fleet) {
			for i := range 2 {
				other, _ := f.vm(1 - i)
				f.spec.Instances[i].NICs = slices.Clone(f.spec.Instances[i].NICs)
				f.spec.Instances[i].NICs[0].FixedIP = other.NICs[0].IP
			}
			if host != "" {
				end := f.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "DefineDomain", Times: 1})
				f.apply()
				end()
				f.checkWired()
			}
			f.apply()
			f.checkPlanEmpty()
			f.checkWired()
		})
	}
}

func TestNewGuestAvoidsTheAddressesThatOthersUse(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		adopted, foreign := stranger(1), stranger(2)
		f.wantInstances(1)
		fresh := f.spec.Instances[0]
		f.spec.Instances = nil
		f.wantAdopted(adopted)
		f.apply()
		f.must(f.defineByHand(foreign).StartDomain(t.Context(), foreign.UUID))
		f.world.SetGuestAddresses("kvm1", adopted.UUID, "10.0.0.2")
		f.world.SetGuestAddresses("kvm1", foreign.UUID, "10.0.0.3")
		f.spec.Instances = append(f.spec.Instances, fresh)
		f.apply()
		if in, _ := f.vm(0); in.NICs[0].IP != "10.0.0.4" {
			t.Errorf("it has %+v", in.NICs)
		}
	})
}

// The host dies when the config drive has addresses that the record then gives up.
func TestGuestIsEvacuatedInMidRewire(t *testing.T) {
	withTwoNICs(t, func(f *fleet) {
		f.kill()
		f.killHostAt(state.Rewire, "define")
		f.startController()
		before := f.spec.Instances[0].NICs
		f.otherNICs()
		f.approve()
		f.setNICs(before...)
		f.fenceFirstHost()
		in, _ := f.vm(0)
		f.must(f.world.OpenDirect("kvm1").UndefineDomain(f.t.Context(), in.UUID)) // checkWired reads every definition.
		f.checkWired()
	})
}

func TestRewireIsUndone(t *testing.T) {
	for _, method := range []string{"AttachNIC", "DefineDomain"} {
		withTwoNICs(t, func(f *fleet) {
			f.otherNICs()
			for _, host := range []string{"kvm1", "kvm2"} {
				f.world.Inject(sim.Fault{Kind: sim.Fail, Method: method, Host: host, Times: 1})
			}
			f.apply()
			f.checkRewiresFailed("")
			f.apply()
			f.checkPlanEmpty()
			f.checkWired()
		})
	}
}

func TestGuestKeepsItsNIC(t *testing.T) {
	withTwoNICs(t, func(f *fleet) {
		f.world.SetIgnoresShutdown("kvm1", "", true)
		f.world.SetIgnoresShutdown("kvm2", "", true)
		f.otherNICs()
		f.apply()
		f.checkRewiresFailed("doesn't let go of front")
		f.setPower(spec.Stopped)
		for i := range f.spec.Instances {
			f.spec.Instances[i].ShutdownTimeoutWritten = true
		}
		f.apply()
		f.checkPlanEmpty()
		f.checkWired()
	})
}

// A NIC without a slot waits for the next start. Plans say so, and the guest can still migrate.
func TestNICWithoutASlot(t *testing.T) {
	withTwoNICs(t, func(f *fleet) {
		f.setNICs(slices.Repeat([]spec.NIC{{Network: "network.lan"}}, 36)...)
		f.apply()
		if !slices.ContainsFunc(f.plan().Warnings, func(m plan.Message) bool {
			return m.Code == plan.CodeNextStart && strings.Contains(m.Summary, "lacks nic35")
		}) {
			t.Errorf("warnings: %+v", f.plan().Warnings)
		}
		f.setMode(1, spec.ModeDrain)
		f.apply()
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(f)
		f.apply()
		f.checkConverged()
		f.checkWired()
	})
}
