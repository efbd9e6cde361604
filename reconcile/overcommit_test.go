package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// wantHugeGuest adds a guest that fits beside another only by the default ratio.
func (f *fleet) wantHugeGuest() {
	f.spec.Flavors = append(f.spec.Flavors,
		spec.Flavor{Address: "flavor.huge", Name: "huge", VCPUs: 1, RAM: 64 << 10, Disk: 10240})
	huge := f.spec.Instances[0]
	huge.Address, huge.Name, huge.Flavor, huge.Metadata = "instance.huge", "huge", "flavor.huge", nil
	f.spec.Instances = append(f.spec.Instances, huge)
}

func warnsOfOvercommit(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeOvercommit })
}

func TestWatcherOvercommitsOnlyWithApproval(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, auto := range []state.AutoApply{state.ApplySafe, state.ApplyAll} {
		synctest.Test(t, func(t *testing.T) {
			f, save := watchedFleet(t)
			f.setSettings(state.Settings{CapPercent: 100, AutoApply: auto})
			f.wantHugeGuest()
			f.setMode(1, spec.ModeDrain)
			save()
			time.Sleep(10 * time.Minute)
			if _, made := f.rec.State().Instances.Get("instance.huge"); made || f.runningByHost()["kvm1"] != 0 ||
				f.rec.State().Plans.Len() != 1 {
				t.Fatalf("%s: want the drain done, and the huge guest waiting\n%s", auto, f.dump())
			}
			f.approvePending()
			if time.Sleep(10 * time.Minute); f.runningTotal() != 5 {
				t.Errorf("%s: the approval wasn't enough\n%s", auto, f.dump())
			}
		})
	}
}

func TestPlanWarnsOfOvercommitUnlessARatioIsWritten(t *testing.T) {
	tier.Of(t, tier.CI)
	ratio := spec.Ratios{RAM: state.DefaultRAMRatio}
	drain := func(f *fleet) {
		f.spec.Flavors[0].RAM = 40 << 10
		f.wantInstances(2)
		f.apply()
		f.setMode(1, spec.ModeDrain)
	}
	grow := func(f *fleet) {
		f.apply()
		f.spec.Flavors[0].RAM = 40 << 10
	}
	for name, c := range map[string]struct {
		edit         func(*fleet)
		warns, waits bool
	}{
		"room":      {func(*fleet) {}, false, false},
		"create":    {(*fleet).wantHugeGuest, true, true},
		"grow":      {grow, true, true},
		"drain":     {drain, true, false},
		"applied":   {func(f *fleet) { f.wantHugeGuest(); f.apply() }, false, false},
		"scheduler": {func(f *fleet) { f.wantHugeGuest(); f.spec.Scheduler.Ratios = ratio }, false, false},
		"hosts": {func(f *fleet) {
			f.wantHugeGuest()
			f.spec.Hosts[0].Ratios, f.spec.Hosts[1].Ratios = ratio, ratio
		}, false, false},
		"aggregate": {func(f *fleet) {
			f.wantHugeGuest()
			f.spec.Aggregates = []spec.Aggregate{
				{Address: "aggregate.all", Name: "all", Hosts: []spec.Address{"host.kvm1", "host.kvm2"}, Ratios: ratio},
			}
		}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.startController()
			defer f.kill()
			f.wantInstances(3)
			c.edit(f)
			p := f.plan()
			v := planner.Judge(p, planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}})
			if warnsOfOvercommit(p) != c.warns || v.Auto == c.waits || len(p.Unplaced)+len(p.Errors) > 0 {
				t.Errorf("%s: %+v, %+v", name, p.Warnings, v)
			}
		})
	}
}
