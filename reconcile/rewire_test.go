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

func (l *lab) setNICs(nics ...spec.NIC) {
	for i := range l.spec.Instances {
		l.spec.Instances[i].NICs = nics
	}
}

// twoNICs sets two instances with a NIC on each of two networks, and adds a third network.
func (l *lab) twoNICs() {
	l.spec.Networks = append(l.spec.Networks,
		spec.Network{Address: "network.back", Name: "back", Bridge: "br1", CIDR: "10.1.0.0/24"},
		spec.Network{Address: "network.dual", Name: "dual", Bridge: "br2", CIDR: "10.2.0.0/24", IPv6CIDR: "fd00::/64"})
	l.wantInstances(2)
	l.setNICs(spec.NIC{Name: "front", Network: "network.lan"}, spec.NIC{Name: "back", Network: "network.back"})
}

// otherNICs moves one of twoNICs to another network, removes the other, and adds one.
func (l *lab) otherNICs() {
	l.setNICs(spec.NIC{Name: "front", Network: "network.dual"}, spec.NIC{Name: "new", Network: "network.lan"})
}

// checkWired fails unless the guests, their filters and their config drives have the NICs of the record.
func (l *lab) checkWired() {
	l.t.Helper()
	for _, d := range stampedDomains(l.world.Truth()) {
		in, _ := l.rec.State().Instances.Get(d.Stamp.Address)
		var drive bytes.Buffer
		pool := hypervisor.Pool{Path: in.Pool.Path, Shared: in.Pool.Shared}
		file := path.Base(in.Disks[len(in.Disks)-1].Path)
		if err := l.world.OpenDirect(d.Host).DownloadVolume(l.t.Context(), pool, file, &drive, nil); err != nil {
			l.t.Fatal(err)
		}
		if len(d.MACs) != len(in.NICs) || len(d.Filters) != len(in.NICs) {
			l.t.Errorf("%s has %v and filters %v, the record %+v", in.Address, d.MACs, d.Filters, in.NICs)
		}
		for _, n := range in.NICs {
			at, bridge := slices.Index(d.MACs, n.MAC), l.rec.State().Desired.Index.Networks[n.Network].Bridge
			if at < 0 || d.Plugs[at].Source != bridge ||
				!slices.Equal(d.Filters[n.MAC].Addresses, slices.Collect(n.IPs)) {
				l.t.Errorf("%s lacks %+v: %v %v %v", in.Address, n, d.MACs, d.Plugs, d.Filters)
			}
			for ip := range n.IPs {
				if !bytes.Contains(drive.Bytes(), []byte(`"`+ip+"/")) {
					l.t.Errorf("the config drive of %s lacks %s", in.Address, ip)
				}
			}
		}
	}
}

// withTwoNICs runs a test on twoNICs, applied.
func withTwoNICs(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.twoNICs()
		l.apply()
		test(l)
	})
}

// checkRewiresFailed fails unless two rewires have failed with a text, and have left the old NICs.
func (l *lab) checkRewiresFailed(text string) {
	l.t.Helper()
	failed := 0
	for _, op := range l.rec.State().Operations.All() {
		if op.Action == state.Rewire && op.Phase == state.Failed && strings.Contains(op.Error, text) {
			failed++
		}
	}
	if in, _ := l.vm(0); failed != 2 || in.NICs[1].Name != "back" {
		l.t.Errorf("%d have failed with %q, and left %+v\n%s", failed, text, in.NICs, l.dump())
	}
	l.checkWired()
}

func TestRewireWhileItRuns(t *testing.T) {
	withTwoNICs(t, func(l *lab) {
		l.otherNICs()
		l.spec.Networks = slices.Delete(slices.Clone(l.spec.Networks), 1, 2) // The network goes with its last NIC.
		l.apply()
		l.checkConverged()
		l.checkWired()
	})
}

// Whichever definition fails in a swap, the hosts have the addresses of the record, and the next apply ends it.
func TestAddressesAreSwapped(t *testing.T) {
	for _, host := range []string{"", "kvm1", "kvm2"} {
		withTwoNICs(t, func(l *lab) {
			for i := range 2 {
				other, _ := l.vm(1 - i)
				l.spec.Instances[i].NICs = slices.Clone(l.spec.Instances[i].NICs)
				l.spec.Instances[i].NICs[0].FixedIP = other.NICs[0].IP
			}
			if host != "" {
				end := l.world.Inject(sim.Fault{Kind: sim.Fail, Host: host, Method: "DefineDomain", Times: 1})
				l.apply()
				end()
				l.checkWired()
			}
			l.apply()
			l.checkPlanEmpty()
			l.checkWired()
		})
	}
}

func TestNewGuestAvoidsTheAddressesThatOthersUse(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		adopted, foreign := stranger(1), stranger(2)
		l.wantInstances(1)
		fresh := l.spec.Instances[0]
		l.spec.Instances = nil
		l.wantAdopted(adopted)
		l.apply()
		l.must(l.defineByHand(foreign).StartDomain(t.Context(), foreign.UUID))
		l.world.SetGuestAddresses("kvm1", adopted.UUID, "10.0.0.2")
		l.world.SetGuestAddresses("kvm1", foreign.UUID, "10.0.0.3")
		l.spec.Instances = append(l.spec.Instances, fresh)
		l.apply()
		if in, _ := l.vm(0); in.NICs[0].IP != "10.0.0.4" {
			t.Errorf("it has %+v", in.NICs)
		}
	})
}

// The host dies when the config drive has addresses that the record then gives up.
func TestGuestIsEvacuatedInMidRewire(t *testing.T) {
	withTwoNICs(t, func(l *lab) {
		l.kill()
		l.killHostAt(state.Rewire, "define")
		l.startController()
		before := l.spec.Instances[0].NICs
		l.otherNICs()
		l.approve()
		l.setNICs(before...)
		l.fenceFirstHost()
		in, _ := l.vm(0)
		l.must(l.world.OpenDirect("kvm1").UndefineDomain(l.t.Context(), in.UUID)) // checkWired reads every definition.
		l.checkWired()
	})
}

func TestRewireIsUndone(t *testing.T) {
	for _, method := range []string{"AttachNIC", "DefineDomain"} {
		withTwoNICs(t, func(l *lab) {
			l.otherNICs()
			for _, host := range []string{"kvm1", "kvm2"} {
				l.world.Inject(sim.Fault{Kind: sim.Fail, Method: method, Host: host, Times: 1})
			}
			l.apply()
			l.checkRewiresFailed("")
			l.apply()
			l.checkPlanEmpty()
			l.checkWired()
		})
	}
}

func TestGuestKeepsItsNIC(t *testing.T) {
	withTwoNICs(t, func(l *lab) {
		l.world.SetIgnoresShutdown("kvm1", "", true)
		l.world.SetIgnoresShutdown("kvm2", "", true)
		l.otherNICs()
		l.apply()
		l.checkRewiresFailed("doesn't let go of front")
		l.setPower(spec.Stopped)
		for i := range l.spec.Instances {
			l.spec.Instances[i].ShutdownTimeoutWritten = true
		}
		l.apply()
		l.checkPlanEmpty()
		l.checkWired()
	})
}

// A NIC without a slot waits for the next start. Plans say so, and the guest can still migrate.
func TestNICWithoutASlot(t *testing.T) {
	withTwoNICs(t, func(l *lab) {
		l.setNICs(slices.Repeat([]spec.NIC{{Network: "network.lan"}}, 36)...)
		l.apply()
		if !slices.ContainsFunc(l.plan().Warnings, func(m plan.Message) bool {
			return m.Code == plan.CodeNextStart && strings.Contains(m.Summary, "lacks nic35")
		}) {
			t.Errorf("warnings: %+v", l.plan().Warnings)
		}
		l.setMode(1, spec.ModeDrain)
		l.apply()
		ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"})(l)
		l.apply()
		l.checkConverged()
		l.checkWired()
	})
}
