package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Under each policy, each kind of manual change is either repaired or only reported.
func TestDriftByHand(t *testing.T) {
	ctx := context.Background()
	for name, c := range map[string]struct {
		kind    drift.Kind
		wanted  spec.Power // "": running
		auto    state.AutoApply
		harm    func(f *fleet, in *state.Instance, h hypervisor.Host) error
		mended  func(f *fleet, in *state.Instance) bool
		address string // of the report; "": the instance's
	}{
		"stopped": {
			kind:   drift.Stopped,
			harm:   func(_ *fleet, in *state.Instance, h hypervisor.Host) error { return h.DestroyDomain(ctx, in.UUID) },
			mended: func(f *fleet, in *state.Instance) bool { return f.powerOf(in.UUID) == hypervisor.PowerRunning },
		},
		"saved": {
			kind:   drift.Saved,
			harm:   func(_ *fleet, in *state.Instance, h hypervisor.Host) error { return h.SaveDomain(ctx, in.UUID) },
			mended: func(f *fleet, in *state.Instance) bool { return f.powerOf(in.UUID) == hypervisor.PowerRunning },
		},
		"paused": {
			kind:   drift.Paused,
			harm:   func(_ *fleet, in *state.Instance, h hypervisor.Host) error { return h.PauseDomain(ctx, in.UUID) },
			mended: func(f *fleet, in *state.Instance) bool { return f.powerOf(in.UUID) == hypervisor.PowerRunning },
		},
		"running": {
			kind: drift.Running, wanted: spec.Stopped, auto: state.ApplyAll,
			harm:   func(_ *fleet, in *state.Instance, h hypervisor.Host) error { return h.StartDomain(ctx, in.UUID) },
			mended: func(f *fleet, in *state.Instance) bool { return f.powerOf(in.UUID) == hypervisor.PowerOff },
		},
		"redefined": {
			kind: drift.Redefined,
			harm: func(f *fleet, in *state.Instance, h hypervisor.Host) error {
				for _, d := range f.world.Truth().Domains {
					if d.UUID == in.UUID {
						def := d.Definition
						def.MemoryMiB *= 2
						return h.DefineDomain(ctx, def)
					}
				}
				return fmt.Errorf("no domain")
			},
			mended: func(f *fleet, in *state.Instance) bool {
				for _, d := range f.world.Truth().Domains {
					if d.UUID == in.UUID {
						return d.Definition.MemoryMiB == in.Size.MemoryMiB
					}
				}
				return false
			},
		},
		"renamed": {
			kind: drift.Renamed, wanted: spec.Stopped,
			harm: func(f *fleet, in *state.Instance, h hypervisor.Host) error {
				for _, d := range f.world.Truth().Domains {
					if d.UUID == in.UUID {
						def := d.Definition
						def.Name = "renamed-by-hand"
						if err := h.UndefineDomain(ctx, in.UUID); err != nil {
							return err
						}
						return h.DefineDomain(ctx, def)
					}
				}
				return fmt.Errorf("no domain")
			},
			mended: func(f *fleet, in *state.Instance) bool {
				now, _ := f.rec.State().Instances.Get(string(in.Address))
				return now.Domain == "renamed-by-hand"
			},
		},
		"missing": {
			kind: drift.Missing,
			harm: func(_ *fleet, in *state.Instance, h hypervisor.Host) error {
				if err := h.DestroyDomain(ctx, in.UUID); err != nil {
					return err
				}
				return h.UndefineDomain(ctx, in.UUID)
			},
			mended: func(f *fleet, in *state.Instance) bool { return f.powerOf(in.UUID) == hypervisor.PowerRunning },
		},
		"claim": {
			kind: drift.Claim,
			harm: func(f *fleet, _ *state.Instance, h hypervisor.Host) error {
				return h.ReleaseClaim(ctx, f.rec.State().ClusterID)
			},
			mended: func(f *fleet, in *state.Instance) bool {
				_, n := f.vm(0)
				claim, err := f.openHost(n).GetClaim(ctx)
				return err == nil && claim.Cluster == f.rec.State().ClusterID
			},
			address: "host",
		},
	} {
		for _, policy := range []state.DriftPolicy{state.DriftMend, state.DriftReport, state.DriftIgnore} {
			t.Run(name+" "+string(policy), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, false)
					f.setSettings(state.Settings{
						AutoApply: c.auto, Drift: map[string]state.DriftPolicy{string(c.kind): policy},
					})
					f.startController()
					defer f.kill()
					f.wantInstances(1)
					if c.wanted != "" {
						f.spec.Instances[0].State = c.wanted
					}
					f.apply()
					defer f.startDriftController(driftcontrol.Options{})()
					time.Sleep(2 * time.Minute)
					if got := f.reports(); len(got) != 0 {
						t.Fatalf("before anything happened: %v", got)
					}
					in, host := f.vm(0)
					if err := c.harm(f, in, f.openHost(host)); err != nil {
						t.Fatal(err)
					}
					time.Sleep(3 * time.Minute)
					mended := c.mended(f, in)
					told := len(f.reports()) > 0
					if mended != (policy == state.DriftMend) || told != (policy == state.DriftReport) {
						t.Errorf("mended %v, told %v; notes %q\n%s", mended, f.reports(), f.notes(), f.dump())
					}
					if noted := f.hasNote(string(c.kind) + ":"); noted != (policy != state.DriftIgnore) {
						t.Errorf("the history says %q", f.notes())
					}
					if policy == state.DriftReport {
						want := string(c.kind) + " " + string(in.Address)
						if c.address == "host" {
							want = string(c.kind) + " " + string(in.Host)
						}
						if got := f.reports(); !slices.Equal(got, []string{want}) {
							t.Errorf("reports %q, want %q", got, want)
						}
					}
				})
			})
		}
	}
}

// Some drift is always only reported, because no automatic repair would be right.
func TestDriftThatIsOnlyTold(t *testing.T) {
	ctx := context.Background()
	for name, c := range map[string]struct {
		kind   drift.Kind
		shared bool
		harm   func(f *fleet, in *state.Instance, host int) error
		heal   func(f *fleet, in *state.Instance, host int) error
	}{
		"disk": {drift.Disk, false, func(f *fleet, in *state.Instance, host int) error {
			h := f.openHost(host)
			if err := h.DestroyDomain(ctx, in.UUID); err != nil {
				return err
			}
			return h.DeleteVolume(ctx, hypervisor.Pool{Path: "/srv/vms"}, in.Disks[0].Path[len("/srv/vms/"):])
		}, nil},
		"shared disk": {drift.Disk, true, func(f *fleet, in *state.Instance, host int) error {
			h := f.openHost(host)
			if err := h.DestroyDomain(ctx, in.UUID); err != nil {
				return err
			}
			return h.DeleteVolume(ctx, hypervisor.Pool{Path: "/srv/vms", Shared: true},
				in.Disks[0].Path[len("/srv/vms/"):])
		}, nil},
		"pool": {drift.Pool, true,
			func(f *fleet, _ *state.Instance, host int) error {
				return f.world.Do(fmt.Sprintf("unmount kvm%d /srv/vms", host))
			},
			func(f *fleet, _ *state.Instance, host int) error {
				return f.world.Do(fmt.Sprintf("mount kvm%d /srv/vms", host))
			}},
		"host": {drift.Host, true,
			func(f *fleet, _ *state.Instance, host int) error { return f.world.Do(fmt.Sprintf("cut kvm%d", host)) },
			func(f *fleet, _ *state.Instance, host int) error { return f.world.Do(fmt.Sprintf("up kvm%d", host)) }},
		"network": {drift.Network, false,
			func(f *fleet, _ *state.Instance, host int) error {
				return f.world.Do(fmt.Sprintf("unplug kvm%d br0", host))
			},
			func(f *fleet, _ *state.Instance, host int) error {
				return f.world.Do(fmt.Sprintf("plug kvm%d br0", host))
			}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 3, c.shared)
				f.setSettings(state.Settings{AutoApply: state.ApplyAll})
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				defer f.startDriftController(driftcontrol.Options{})()
				time.Sleep(2 * time.Minute)
				in, host := f.vm(0)
				approvals := f.rec.State().Approvals
				if err := c.harm(f, in, host); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Minute)
				if !slices.ContainsFunc(f.reports(), func(r string) bool {
					return strings.HasPrefix(r, string(c.kind)+" ")
				}) || !f.hasNote(string(c.kind)+":") {
					t.Errorf("reports %q, history %q", f.reports(), f.notes())
				}
				if f.rec.State().Approvals != approvals {
					t.Errorf("something was done\n%s", f.dump())
				}
				if c.heal == nil {
					return
				}
				if err := c.heal(f, in, host); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Minute)
				if got := f.reports(); len(got) != 0 || !f.hasNote("no longer so") {
					t.Errorf("after it was put right: reports %q, history %q", got, f.notes())
				}
			})
		})
	}
}
