package reconcile_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// inPoolFleet runs a test with one guest and its volume on kvm1.
func inPoolFleet(t *testing.T, kind string, prepare, test func(*poolFleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newPoolFleet(t, "none", []string{kind})
		if prepare != nil {
			prepare(f)
		}
		f.startController()
		defer f.kill()
		f.settle("create")
		f.spec.Instances[0].Host = ""
		f.apply()
		test(f)
		for _, v := range f.world.Truth().Violations {
			if v.Kind == sim.SecondWriter {
				t.Errorf("%+v", v)
			}
		}
	})
}

func TestACutOffHostStaysOutOfCephUntilItIsClean(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.cutFirstHost()
		f.apply()
		f.data = f.writeAll(7)
		f.world.SetCondition("kvm1", sim.Up)
		f.world.SetCephCut("kvm1", false)
		f.setMode(1, spec.ModeActive)
		if said := fmt.Sprint(f.plan().Warnings); !strings.Contains(said,
			"novaplan has put the host on Ceph's blocklist") {
			f.t.Errorf("the plan blames something else: %s", said)
		}
		f.tryToApply(time.Minute)
		if err := f.c.Housekeeping(f.t.Context()); !f.isFirstBlocklisted() || f.only().Host == "host.kvm1" {
			f.t.Fatalf("%v\n%s", err, f.dump())
		}
		f.must(f.world.OpenDirect("kvm1").DestroyDomain(f.t.Context(), f.only().UUID))
		f.takeover() // It was frozen.
		f.apply()
		f.must(f.c.Housekeeping(f.t.Context()))
		f.spec.Instances[0].Host = "host.kvm1"
		f.apply()
		if f.checkSees("back home", f.data); f.isFirstBlocklisted() || f.only().Host != "host.kvm1" {
			f.t.Error(f.dump())
		}
	})
}

func TestAnUndoneEvacuationLetsNoOldQEMUIntoCeph(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.cutFirstHost()
		f.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrRefused, Method: "StartDomain"})
		f.tryToApply(10 * time.Minute)
		f.world.ClearFaults("")
		f.world.SetCondition("kvm1", sim.Up)
		f.world.SetCephCut("kvm1", false)
		f.setMode(1, spec.ModeActive)
		f.tryToApply(time.Minute)
		err := f.c.Housekeeping(f.t.Context())
		if !f.world.HostTruth("kvm1").Blocked || f.only().Host != "host.kvm1" ||
			!strings.Contains(fmt.Sprint(err), "`novaplan resolve") {
			f.t.Fatalf("%v\n%s", err, f.dump())
		}
		f.resolve(f.only().Address, "kvm1")
		f.must(f.c.Housekeeping(f.t.Context()))
		f.apply()
		if f.checkSees("restarted", f.data); f.isFirstBlocklisted() || f.runningTotal() != 1 {
			f.t.Error(f.dump())
		}
	})
}

func TestSavedMemoryKeepsAHostOutOfCeph(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.setPower(spec.Suspended)
		f.apply()
		client := f.rec.State().CephClientOf("host.kvm1", "rbd:vms")
		client.Blocked = true
		f.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{Host: "host.kvm1", Client: client}})
		err := f.c.Housekeeping(f.t.Context())
		if !f.isFirstBlocklisted() || !strings.Contains(fmt.Sprint(err), "`novaplan resolve") {
			f.t.Errorf("%v\n%s", err, f.dump())
		}
		f.resolve(f.only().Address, "kvm1")
		f.setPower(spec.Running)
		f.apply()
		if f.checkSees("restarted", f.data); f.isFirstBlocklisted() {
			f.t.Error(f.dump())
		}
	})
}

func TestAReplacementLetsNoCutOffHostIntoCeph(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.cutFirstHost()
		f.apply()
		f.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{Host: "host.kvm3", Client: state.CephClient{
			Pool: "rbd:vms", URI: f.spec.Hosts[2].URI, Machine: "the one before", Blocked: true,
			Addresses: f.rec.State().CephClientOf("host.kvm1", "rbd:vms").Addresses,
		}}})
		if err := f.c.Housekeeping(f.t.Context()); len(f.rec.State().Blocklisted("host.kvm3")) > 0 {
			f.t.Errorf("the new machine counts as blocklisted: %v", err)
		}
		var said string
		for e := range f.rec.State().EventsAfter(0) {
			said += e.Message + "\n"
		}
		if strings.Contains(said, "no longer blocklisted") || !strings.Contains(said, "ceph osd blocklist rm") {
			f.t.Error(said)
		}
		f.world.SetCephCut("kvm1", false) // It would be a second writer now.
	})
}

// oddCeph has a client that is no host, or a user who may not blocklist.
type oddCeph struct {
	hypervisor.Blocklist
	lockers []string
	refusal error
}

func (c oddCeph) ListClients(ctx context.Context, as hypervisor.CephLogin, v string) (hypervisor.CephClients, error) {
	clients, err := c.Blocklist.ListClients(ctx, as, v)
	clients.Lockers = append(clients.Lockers, c.lockers...)
	return clients, err
}

func (c oddCeph) Block(context.Context, hypervisor.CephLogin, string) error { return c.refusal }
func (c oddCeph) CheckAccess(context.Context, hypervisor.CephLogin) error   { return c.refusal }

func TestWithoutABlocklistOnlyPowerFreesADiskInCeph(t *testing.T) {
	for why, prepare := range map[string]func(*poolFleet){
		"has seen from which address": func(f *poolFleet) { f.opts.Blocklist = nil },
		"has a client at 192.0.2.9":   func(f *poolFleet) { f.opts.Blocklist = oddCeph{f.world, []string{"192.0.2.9"}, nil} },
		"can't be blocklisted":        func(f *poolFleet) { f.opts.Blocklist = oddCeph{f.world, nil, hypervisor.ErrRefused} },
		"Ceph sees kvm2":              nil,
	} {
		inPoolFleet(t, "rbd", prepare, func(f *poolFleet) {
			if prepare == nil { // The two are behind one NAT.
				f.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{
					Host: "host.kvm2", Client: f.rec.State().CephClientOf("host.kvm1", "rbd:vms"),
				}})
			}
			f.cutFirstHost()
			f.tryToApply(10 * time.Minute)
			said := fmt.Sprint(f.plan().Warnings) + f.dump()
			if f.only().Host != "host.kvm1" || !strings.Contains(said, why) || !strings.Contains(said, "-by-hand kvm1") {
				f.t.Fatalf("want %q: %s", why, said)
			}
			if f.isFirstBlocklisted() {
				f.t.Errorf("%s: it counts as blocklisted, so its guest would have to end", why)
			}
			f.world.SetCondition("kvm1", sim.Down)
			f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
			f.apply()
			if f.checkSees("evacuated", f.data); f.only().Host == "host.kvm1" {
				f.t.Error(f.dump())
			}
		})
	}
}

// slowCeph takes its time, as Ceph's programs do on a busy machine.
type slowCeph struct {
	hypervisor.Blocklist
	delay time.Duration
}

func (c slowCeph) CheckAccess(ctx context.Context, as hypervisor.CephLogin) error {
	select {
	case <-time.After(c.delay):
		return c.Blocklist.CheckAccess(ctx, as)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestAHostThatIsOffIsBlocklistedInASlowCeph(t *testing.T) {
	inPoolFleet(t, "rbd", func(f *poolFleet) { f.opts.Blocklist = slowCeph{f.world, 20 * time.Second} }, func(f *poolFleet) {
		f.world.SetCondition("kvm1", sim.Down)
		f.setMode(1, spec.ModeFenced)
		f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		f.apply()
		if f.only().Host == "host.kvm1" || !f.isFirstBlocklisted() {
			f.t.Errorf("not evacuated, or not blocklisted\n%s", f.dump())
		}
	})
}

func TestAnExpiredLeaseFreesNoDiskInCeph(t *testing.T) {
	withFencing(t, func(f *fleet) {
		p := typedPools["rbd"]
		p.Address, p.Name = "pool.vms", "vms"
		f.spec.Pools[0], f.spec.Fencing.Leases, f.spec.Hosts[0].Fence = p, "/srv/leases", nil
	}, func(f *fleet) {
		f.world.SetCondition("kvm1", sim.Down)
		time.Sleep(15 * time.Minute)
		f.wantStage(state.HostFenced, "not evacuated")
		f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		if time.Sleep(time.Minute); f.runningTotal() != 5 {
			f.t.Error(f.dump())
		}
	})
}

// The destination may have taken the guest over unseen.
func TestAMigrationWaitsForThePowerOfADestinationThatCephNeverSaw(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnknown, Method: "Migrate"})
		f.kill()
		f.startWithHook("migrate", operation.Before, func() { f.world.SetCondition("kvm2", sim.Cut) })
		f.spec.Instances[0].Host = "host.kvm2"
		f.tryToApply(10 * time.Minute)
		f.spec.Instances[0].Host = ""
		f.setMode(2, spec.ModeFenced)
		f.tryToApply(10 * time.Minute)
		if time.Sleep(10 * time.Minute); f.lastOperation(state.Migrate).Phase.Final() {
			f.t.Fatal(f.dump())
		}
		f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm2", ByHand: true}))
		if time.Sleep(10 * time.Minute); !f.lastOperation(state.Migrate).Phase.Final() {
			f.t.Error(f.dump())
		}
	})
}

func TestAVolumeWithoutALockGetsNoSecondWriter(t *testing.T) {
	for _, kind := range []string{"rbd", "lvm"} {
		for action, power := range map[state.Action]spec.Power{state.Attach: spec.Running, state.StartUp: spec.Stopped} {
			inPoolFleet(t, kind, nil, func(f *poolFleet) {
				other := stranger(1)
				other.Disks = []hypervisor.Disk{{Path: f.only().AttachedVolumes()[0].Path, Format: "raw"}}
				if f.setPower(power); action == state.Attach {
					f.spec.Instances[0].Attach = nil
				}
				f.apply()
				h := f.world.OpenDirect(map[string]string{"rbd": "kvm2", "lvm": "kvm1"}[kind])
				f.must(h.DefineDomain(f.t.Context(), other))
				f.must(h.StartDomain(f.t.Context(), other.UUID))
				f.volumes(3, 0)
				f.setPower(spec.Running)
				f.tryToApply(time.Minute)
				f.checkFailedWith(action, "domain old1 on kvm")
			})
		}
	}
}

func TestAWriterThatCannotBeReadStillCounts(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		other := stranger(1)
		other.Disks = []hypervisor.Disk{{Path: f.only().AttachedVolumes()[0].Path, Format: "raw"}}
		f.setPower(spec.Stopped)
		f.apply()
		h := f.world.OpenDirect("kvm2")
		f.must(h.DefineDomain(f.t.Context(), other))
		f.must(h.StartDomain(f.t.Context(), other.UUID))
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "GetDomain"})
		f.setPower(spec.Running)
		f.tryToApply(time.Minute)
		f.checkFailedWith(state.StartUp, "can't be read now")
		f.must(h.DestroyDomain(f.t.Context(), other.UUID))
		f.apply()
	})
}

func TestAManagerThatHasLeftBlocksItsGroupUntilItIsOff(t *testing.T) {
	for _, isGone := range []bool{true, false} {
		inPoolFleet(t, "san", nil, func(f *poolFleet) {
			const group, left = "/dev/san", "host.kvm3"
			h := f.world.OpenDirect("kvm3")
			info, err := h.HostInfo(f.t.Context())
			f.must(err)
			boot, err := h.(hypervisor.BootIdentifier).BootID(f.t.Context())
			f.must(err)
			f.mustCommit(state.Command{ChangePool: &state.ChangePool{
				Path: group, Turn: f.rec.State().ManagerOf(group).Turn, Epoch: f.rec.Term(),
				Next: &state.PoolManager{Host: left, Machine: info.UUID, Boot: boot},
			}})
			f.spec.Hosts = f.spec.Hosts[:2]
			if said := fmt.Sprint(f.plan().Warnings); !strings.Contains(said, "-host-gone") {
				f.t.Errorf("the plan says %s", said)
			}
			f.apply()
			f.world.SetCondition("kvm3", sim.Down)
			another := f.spec.Volumes[0]
			another.Address, another.Name = "volume.another", "another"
			f.spec.Volumes = append(f.spec.Volumes, another)
			if f.tryToApply(time.Minute); f.rec.State().ManagerOf(group).Host != left {
				f.t.Fatal(f.dump())
			}
			if wanted := f.copySpec(); isGone {
				f.must(f.c.Takeover(f.t.Context(), &wanted, []spec.Address{left}, "test"))
			} else {
				f.world.SetCondition("kvm3", sim.Up)
			}
			time.Sleep(10 * time.Minute)
			if f.apply(); f.rec.State().ManagerOf(group).Host == left {
				f.t.Error(f.dump())
			}
		})
	}
}
