package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// gaugedDriver changes what hosts say of changes and of room.
type gaugedDriver struct {
	hypervisor.Driver
	changes      func(path string, bytes int64) int64 // may be nil
	beforeLayers func()                               // may be nil
	free         sync.Map                             // the bytes that each pool has left, by the name of the host
}

type gaugedHost struct {
	hypervisor.Host
	name   string
	driver *gaugedDriver
}

func (d *gaugedDriver) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.Driver.Open(ctx, target)
	return gaugedHost{h, target.Name, d}, err
}

func (h gaugedHost) MeasureChanges(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy,
) (map[string]int64, error) {
	changes, err := h.Host.MeasureChanges(ctx, of, disks)
	for path, bytes := range changes {
		if h.driver.changes != nil {
			changes[path] = h.driver.changes(path, bytes)
		}
	}
	return changes, err
}

func (h gaugedHost) EnsurePool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	info, err := h.Host.EnsurePool(ctx, pool)
	if free, ok := h.driver.free.Load(h.name); ok {
		info.Available, info.Capacity = free.(int64), free.(int64)
	}
	return info, err
}

func (h gaugedHost) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	if h.driver.beforeLayers != nil {
		h.driver.beforeLayers()
	}
	return h.Host.AddLayers(ctx, uuid, layers)
}

// withGauges is withReplica for a guest on kvm1, behind a gaugedDriver. prepare runs before the controller starts.
func withGauges(
	t *testing.T, opts sim.Options, prepare func(*roundFleet, *gaugedDriver), test func(*roundFleet, *gaugedDriver),
) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, opts)
		d := &gaugedDriver{Driver: r.world}
		r.drv, r.spec.Instances[0].Host = d, "host.kvm1"
		prepare(r, d)
		r.begin()
		defer r.end()
		r.awaitRound(time.Hour)
		test(r, d)
	})
}

// A guest that trims its file systems marks all their free space as changed.
func TestTrimOfALargeDiskNeedsNoRoom(t *testing.T) {
	trim := func(_ *roundFleet, d *gaugedDriver) {
		d.changes = func(string, int64) int64 { return 64 << 40 }
	}
	withGauges(t, quickHosts, trim, func(r *roundFleet, _ *gaugedDriver) {
		bases := r.bases()
		r.write()
		r.awaitRound(oneRound)
		r.wantBases(bases)
		if calls := r.takeCalls(); calls["StreamDisks"] > 0 {
			t.Errorf("the round makes the calls %v", calls)
		}
	})
}

func TestLayerIsSentOnlyIfItsMergeFits(t *testing.T) {
	for name, freeBeside := range map[string]int64{"copied": 1 << 40, "streamed": 6 << 20} {
		t.Run(name, func(t *testing.T) {
			opts := sim.Options{Latency: time.Millisecond, BlockBytes: 2 << 20, KeepContent: 16 << 20}
			withGauges(t, opts, func(*roundFleet, *gaugedDriver) {}, func(r *roundFleet, d *gaugedDriver) {
				d.free.Store("kvm1", freeBeside)
				d.free.Store("kvm2", int64(8<<20)) // It can spare about half, which is enough for a layer, but not twice.
				time.Sleep(3 * oneRound)
				r.write()
				r.takeCalls()
				time.Sleep(oneRound)
				s, calls := r.status(), r.takeCalls()
				if !strings.Contains(s.Error, "on kvm2 can spare") || calls["MergeLayer"] > 0 {
					t.Errorf("the status is %+v, after the calls %v", s, calls)
				}
				d.free.Delete("kvm2")
				r.takeCalls()
				r.awaitRound(20 * time.Minute)
				if calls := r.takeCalls(); (calls["StreamDisks"] > 0) != (name == "streamed") {
					t.Errorf("the round makes the calls %v", calls)
				}
			})
		})
	}
}

// The guest writes between the first round of its move and the layers, and then never again.
func TestMoveSendsWritesThatOnlyTheDiskBelowALayerKnowsOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		var want []sim.Data
		f.drv = &gaugedDriver{
			Driver: f.world, beforeLayers: func() { want = f.writeAll(3) },
			changes: func(path string, bytes int64) int64 {
				if strings.Contains(path, "-top") {
					return 0
				}
				return bytes
			},
		}
		f.startController()
		defer f.kill()
		withReplicaToMoveOnto(f)
		drainFirst(f)
		f.apply()
		if got := f.readAll(); f.only().Host != "host.kvm2" || !slices.Equal(got, want) {
			t.Errorf("the guest has %v on %s, want %v", got, f.only().Host, want)
		}
	})
}

// whileSending runs a test once the first copy of a guest on kvm1 has been read, and has an hour of sending ahead.
func whileSending(t *testing.T, hosts int, test func(*roundFleet)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, hosts, 1, slowCopies)
		r.spec.Instances[0].Host, r.lateCreates = "host.kvm1", true
		r.world.Inject(sim.Fault{Kind: sim.Delay, Method: "SendVolume", After: time.Hour, Times: 1})
		r.begin()
		defer r.end()
		r.awaitActivity("sending")
		test(r)
	})
}

func (r *roundFleet) hasScratch() bool {
	return slices.ContainsFunc(r.filesOn("kvm1"), func(file string) bool { return strings.Contains(file, "-scratch-") })
}

func TestTemporaryCopiesGiveWayToTheGuestsOfTheirPool(t *testing.T) {
	whileSending(t, 2, func(r *roundFleet) {
		if !r.hasScratch() {
			t.Fatalf("kvm1 has only %q", r.filesOn("kvm1"))
		}
		r.world.SetPoolFull("kvm1", "", true)
		r.timeUntil(2*time.Minute, "the deletion of the copies", func() bool { return !r.hasScratch() })
		r.world.SetPoolFull("kvm1", "", false)
		r.awaitRound(5 * time.Hour)
	})
}

func TestRoundWithoutProgressIsEnded(t *testing.T) {
	whileSending(t, 2, func(r *roundFleet) {
		took := r.timeUntil(20*time.Minute, "the end of the round", func() bool { return r.status().Error != "" })
		if s := r.status(); took < 14*time.Minute || !strings.Contains(s.Error, "no progress for 15m") || r.hasScratch() {
			t.Errorf("after %s the status is %+v, and kvm1 has %q", took, s, r.filesOn("kvm1"))
		}
		r.awaitRound(5 * time.Hour)
	})
}

func TestSendingEndsWhenTheGuestHasLeft(t *testing.T) {
	whileSending(t, 3, func(r *roundFleet) {
		began := r.status().Began
		r.spec.Instances[0].Host = map[string]spec.Address{"kvm2": "host.kvm3", "kvm3": "host.kvm2"}[r.partner()]
		r.apply()
		r.timeUntil(time.Minute, "the end of the round", func() bool { return !r.status().Began.Equal(began) })
		if s := r.status(); s.Error != "" {
			t.Errorf("the status is %+v", s)
		}
		r.awaitRound(5 * time.Hour)
		if r.hasScratch() {
			t.Errorf("kvm1 has %q", r.filesOn("kvm1"))
		}
	})
}

func TestRoundsPauseAndGoOn(t *testing.T) {
	for want, pause := range map[string]func(*roundFleet) (end state.Command){
		"the site is shut down": func(r *roundFleet) state.Command {
			r.mustCommit(state.Command{SetSite: &state.SetSite{Site: &state.Site{Stage: state.SiteStopping}}})
			return state.Command{SetSite: &state.SetSite{Version: r.rec.State().Site.Version}}
		},
		"is being serviced": func(r *roundFleet) state.Command {
			host := state.RollHost{Host: state.HostRef{Name: r.partner()}, Wave: 1, Stage: state.RollEmpty}
			r.mustCommit(state.Command{SetRoll: &state.SetRoll{Roll: &state.Roll{Hosts: []state.RollHost{host}}}})
			return state.Command{SetRoll: &state.SetRoll{Version: r.rec.State().Roll.Version}}
		},
		"its stack is held": func(r *roundFleet) state.Command {
			r.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Hold: true}})
			_, err := r.c.Observe(r.t.Context(), nil)
			r.must(err)
			r.must(r.approveInForce(plan.Options{})) // A restored record has no replicas.
			return state.Command{ResumeStacks: &state.ResumeStacks{Tenants: []string{""}}}
		},
	} {
		t.Run(want, func(t *testing.T) {
			whileSending(t, 2, func(r *roundFleet) {
				end := pause(r)
				time.Sleep(time.Minute)
				r.takeCalls()
				time.Sleep(2 * oneRound)
				s, calls := r.status(), r.takeCalls()
				if !strings.Contains(s.Waits, want) || !s.Began.IsZero() || s.Error != "" || len(calls) > 0 {
					t.Errorf("the status is %+v, after the calls %v", s, calls)
				}
				r.mustCommit(end)
				r.awaitRound(5 * time.Hour)
			})
		})
	}
}

func TestFrozenGuestDoesNotWaitForThePauseAfterFailures(t *testing.T) {
	withReplica(t, sim.Options{Latency: time.Millisecond, Freeze: 20 * time.Second}, func(r *roundFleet) {
		mend := r.world.Inject(sim.Fault{Kind: sim.Fail, Method: "MeasureChanges"})
		time.Sleep(time.Hour)
		mend()
		r.write()
		r.timeUntil(20*time.Minute, "the freeze", r.isAnyQuiesced)
		host, failures := r.hostName(r.only().Host), r.status().Failures
		r.world.SetCondition(host, sim.Cut)
		r.timeUntil(time.Hour, "the failure", func() bool { return r.status().Failures > failures })
		r.world.SetCondition(host, sim.Up)
		if !r.isAnyQuiesced() {
			t.Fatal("the guest was thawed while its host was cut off")
		}
		r.timeUntil(time.Minute, "the thaw", func() bool { return !r.isAnyQuiesced() })
		r.awaitRound(time.Hour)
	})
}

func TestFailingStreamsCollectNoMarks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoundFleet(t, 2, 1, slowCopies)
		r.withoutRoomBeside()
		r.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "CreateVolume"})
		r.begin()
		defer r.end()
		time.Sleep(3 * time.Hour)
		if s, marks := r.status(), r.replica().SpentMarks; s.Failures < 10 || len(marks) > 2 {
			t.Errorf("the status is %+v, and the record has the marks %q", s, marks)
		}
	})
}
