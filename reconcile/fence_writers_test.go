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

// inPoolLab runs a test with one guest and its volume on kvm1.
func inPoolLab(t *testing.T, kind string, prepare, test func(*poolLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newPoolLab(t, "none", []string{kind})
		if prepare != nil {
			prepare(l)
		}
		l.startController()
		defer l.kill()
		l.settle("create")
		l.spec.Instances[0].Host = ""
		l.apply()
		test(l)
		for _, v := range l.world.Truth().Violations {
			if v.Kind == sim.SecondWriter {
				t.Errorf("%+v", v)
			}
		}
	})
}

func (l *lab) cutFirstHost() {
	l.world.SetCondition("kvm1", sim.Cut)
	l.world.SetCephCut("kvm1", true)
	l.setMode(1, spec.ModeFenced)
}

func (l *lab) isFirstBlocklisted() bool { return len(l.rec.State().Blocklisted("host.kvm1")) > 0 }

func TestACutOffHostStaysOutOfCephUntilItIsClean(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.cutFirstHost()
		l.apply()
		l.data = l.writeAll(7)
		l.world.SetCondition("kvm1", sim.Up)
		l.world.SetCephCut("kvm1", false)
		l.setMode(1, spec.ModeActive)
		if said := fmt.Sprint(l.plan().Warnings); !strings.Contains(said,
			"novaplan has put the host on Ceph's blocklist") {
			l.t.Errorf("the plan blames something else: %s", said)
		}
		l.tryToApply(time.Minute)
		if err := l.c.Housekeeping(l.t.Context()); !l.isFirstBlocklisted() || l.only().Host == "host.kvm1" {
			l.t.Fatalf("%v\n%s", err, l.dump())
		}
		l.must(l.world.OpenDirect("kvm1").DestroyDomain(l.t.Context(), l.only().UUID))
		l.takeover() // It was frozen.
		l.apply()
		l.must(l.c.Housekeeping(l.t.Context()))
		l.spec.Instances[0].Host = "host.kvm1"
		l.apply()
		if l.checkSees("back home", l.data); l.isFirstBlocklisted() || l.only().Host != "host.kvm1" {
			l.t.Error(l.dump())
		}
	})
}

func TestAnUndoneEvacuationLetsNoOldQEMUIntoCeph(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.cutFirstHost()
		l.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrRefused, Method: "StartDomain"})
		l.tryToApply(10 * time.Minute)
		l.world.ClearFaults("")
		l.world.SetCondition("kvm1", sim.Up)
		l.world.SetCephCut("kvm1", false)
		l.setMode(1, spec.ModeActive)
		l.tryToApply(time.Minute)
		err := l.c.Housekeeping(l.t.Context())
		if !l.world.HostTruth("kvm1").Blocked || l.only().Host != "host.kvm1" ||
			!strings.Contains(fmt.Sprint(err), "`novaplan resolve") {
			l.t.Fatalf("%v\n%s", err, l.dump())
		}
		l.resolve(l.only().Address, "kvm1")
		l.must(l.c.Housekeeping(l.t.Context()))
		l.apply()
		if l.checkSees("restarted", l.data); l.isFirstBlocklisted() || l.runningTotal() != 1 {
			l.t.Error(l.dump())
		}
	})
}

func TestSavedMemoryKeepsAHostOutOfCeph(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.setPower(spec.Suspended)
		l.apply()
		client := l.rec.State().CephClientOf("host.kvm1", "rbd:vms")
		client.Blocked = true
		l.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{Host: "host.kvm1", Client: client}})
		err := l.c.Housekeeping(l.t.Context())
		if !l.isFirstBlocklisted() || !strings.Contains(fmt.Sprint(err), "`novaplan resolve") {
			l.t.Errorf("%v\n%s", err, l.dump())
		}
		l.resolve(l.only().Address, "kvm1")
		l.setPower(spec.Running)
		l.apply()
		if l.checkSees("restarted", l.data); l.isFirstBlocklisted() {
			l.t.Error(l.dump())
		}
	})
}

func TestAReplacementLetsNoCutOffHostIntoCeph(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.cutFirstHost()
		l.apply()
		l.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{Host: "host.kvm3", Client: state.CephClient{
			Pool: "rbd:vms", URI: l.spec.Hosts[2].URI, Machine: "the one before", Blocked: true,
			Addresses: l.rec.State().CephClientOf("host.kvm1", "rbd:vms").Addresses,
		}}})
		if err := l.c.Housekeeping(l.t.Context()); len(l.rec.State().Blocklisted("host.kvm3")) > 0 {
			l.t.Errorf("the new machine counts as blocklisted: %v", err)
		}
		var said string
		for e := range l.rec.State().EventsAfter(0) {
			said += e.Message + "\n"
		}
		if strings.Contains(said, "no longer blocklisted") || !strings.Contains(said, "ceph osd blocklist rm") {
			l.t.Error(said)
		}
		l.world.SetCephCut("kvm1", false) // It would be a second writer now.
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
	for why, prepare := range map[string]func(*poolLab){
		"has seen from which address": func(l *poolLab) { l.opts.Blocklist = nil },
		"has a client at 192.0.2.9":   func(l *poolLab) { l.opts.Blocklist = oddCeph{l.world, []string{"192.0.2.9"}, nil} },
		"can't be blocklisted":        func(l *poolLab) { l.opts.Blocklist = oddCeph{l.world, nil, hypervisor.ErrRefused} },
		"Ceph sees kvm2":              nil,
	} {
		inPoolLab(t, "rbd", prepare, func(l *poolLab) {
			if prepare == nil { // The two are behind one NAT.
				l.mustCommit(state.Command{NoteCephClient: &state.NoteCephClient{
					Host: "host.kvm2", Client: l.rec.State().CephClientOf("host.kvm1", "rbd:vms"),
				}})
			}
			l.cutFirstHost()
			l.tryToApply(10 * time.Minute)
			said := fmt.Sprint(l.plan().Warnings) + l.dump()
			if l.only().Host != "host.kvm1" || !strings.Contains(said, why) || !strings.Contains(said, "-by-hand kvm1") {
				l.t.Fatalf("want %q: %s", why, said)
			}
			if l.isFirstBlocklisted() {
				l.t.Errorf("%s: it counts as blocklisted, so its guest would have to end", why)
			}
			l.world.SetCondition("kvm1", sim.Down)
			l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
			l.apply()
			if l.checkSees("evacuated", l.data); l.only().Host == "host.kvm1" {
				l.t.Error(l.dump())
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
	inPoolLab(t, "rbd", func(l *poolLab) { l.opts.Blocklist = slowCeph{l.world, 20 * time.Second} }, func(l *poolLab) {
		l.world.SetCondition("kvm1", sim.Down)
		l.setMode(1, spec.ModeFenced)
		l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		l.apply()
		if l.only().Host == "host.kvm1" || !l.isFirstBlocklisted() {
			l.t.Errorf("not evacuated, or not blocklisted\n%s", l.dump())
		}
	})
}

func TestAnExpiredLeaseFreesNoDiskInCeph(t *testing.T) {
	withFencing(t, func(l *lab) {
		p := typedPools["rbd"]
		p.Address, p.Name = "pool.vms", "vms"
		l.spec.Pools[0], l.spec.Fencing.Leases, l.spec.Hosts[0].Fence = p, "/srv/leases", nil
	}, func(l *lab) {
		l.world.SetCondition("kvm1", sim.Down)
		time.Sleep(15 * time.Minute)
		l.wantStage(state.HostFenced, "not evacuated")
		l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm1", ByHand: true}))
		if time.Sleep(time.Minute); l.runningTotal() != 5 {
			l.t.Error(l.dump())
		}
	})
}

// The destination may have taken the guest over unseen.
func TestAMigrationWaitsForThePowerOfADestinationThatCephNeverSaw(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrUnknown, Method: "Migrate"})
		l.kill()
		l.startWithHook("migrate", operation.Before, func() { l.world.SetCondition("kvm2", sim.Cut) })
		l.spec.Instances[0].Host = "host.kvm2"
		l.tryToApply(10 * time.Minute)
		l.spec.Instances[0].Host = ""
		l.setMode(2, spec.ModeFenced)
		l.tryToApply(10 * time.Minute)
		if time.Sleep(10 * time.Minute); l.lastOperation(state.Migrate).Phase.Final() {
			l.t.Fatal(l.dump())
		}
		l.must(l.c.Fence(l.t.Context(), planner.FenceRequest{Host: "host.kvm2", ByHand: true}))
		if time.Sleep(10 * time.Minute); !l.lastOperation(state.Migrate).Phase.Final() {
			l.t.Error(l.dump())
		}
	})
}

func TestAVolumeWithoutALockGetsNoSecondWriter(t *testing.T) {
	for _, kind := range []string{"rbd", "lvm"} {
		for action, power := range map[state.Action]spec.Power{state.Attach: spec.Running, state.StartUp: spec.Stopped} {
			inPoolLab(t, kind, nil, func(l *poolLab) {
				other := stranger(1)
				other.Disks = []hypervisor.Disk{{Path: l.only().AttachedVolumes()[0].Path, Format: "raw"}}
				if l.setPower(power); action == state.Attach {
					l.spec.Instances[0].Attach = nil
				}
				l.apply()
				h := l.world.OpenDirect(map[string]string{"rbd": "kvm2", "lvm": "kvm1"}[kind])
				l.must(h.DefineDomain(l.t.Context(), other))
				l.must(h.StartDomain(l.t.Context(), other.UUID))
				l.volumes(3, 0)
				l.setPower(spec.Running)
				l.tryToApply(time.Minute)
				l.checkFailedWith(action, "domain old1 on kvm")
			})
		}
	}
}

func TestAWriterThatCannotBeReadStillCounts(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		other := stranger(1)
		other.Disks = []hypervisor.Disk{{Path: l.only().AttachedVolumes()[0].Path, Format: "raw"}}
		l.setPower(spec.Stopped)
		l.apply()
		h := l.world.OpenDirect("kvm2")
		l.must(h.DefineDomain(l.t.Context(), other))
		l.must(h.StartDomain(l.t.Context(), other.UUID))
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "GetDomain"})
		l.setPower(spec.Running)
		l.tryToApply(time.Minute)
		l.checkFailedWith(state.StartUp, "can't be read now")
		l.must(h.DestroyDomain(l.t.Context(), other.UUID))
		l.apply()
	})
}

func TestAManagerThatHasLeftBlocksItsGroupUntilItIsOff(t *testing.T) {
	for _, isGone := range []bool{true, false} {
		inPoolLab(t, "san", nil, func(l *poolLab) {
			const group, left = "/dev/san", "host.kvm3"
			h := l.world.OpenDirect("kvm3")
			info, err := h.HostInfo(l.t.Context())
			l.must(err)
			boot, err := h.(hypervisor.BootIdentifier).BootID(l.t.Context())
			l.must(err)
			l.mustCommit(state.Command{ChangePool: &state.ChangePool{
				Path: group, Turn: l.rec.State().ManagerOf(group).Turn, Epoch: l.rec.Term(),
				Next: &state.PoolManager{Host: left, Machine: info.UUID, Boot: boot},
			}})
			l.spec.Hosts = l.spec.Hosts[:2]
			if said := fmt.Sprint(l.plan().Warnings); !strings.Contains(said, "-host-gone") {
				l.t.Errorf("the plan says %s", said)
			}
			l.apply()
			l.world.SetCondition("kvm3", sim.Down)
			another := l.spec.Volumes[0]
			another.Address, another.Name = "volume.another", "another"
			l.spec.Volumes = append(l.spec.Volumes, another)
			if l.tryToApply(time.Minute); l.rec.State().ManagerOf(group).Host != left {
				l.t.Fatal(l.dump())
			}
			if wanted := l.copySpec(); isGone {
				l.must(l.c.Takeover(l.t.Context(), &wanted, []spec.Address{left}, "test"))
			} else {
				l.world.SetCondition("kvm3", sim.Up)
			}
			time.Sleep(10 * time.Minute)
			if l.apply(); l.rec.State().ManagerOf(group).Host == left {
				l.t.Error(l.dump())
			}
		})
	}
}
