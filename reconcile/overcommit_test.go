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
func (l *lab) wantHugeGuest() {
	l.spec.Flavors = append(l.spec.Flavors,
		spec.Flavor{Address: "flavor.huge", Name: "huge", VCPUs: 1, RAM: 64 << 10, Disk: 10240})
	huge := l.spec.Instances[0]
	huge.Address, huge.Name, huge.Flavor, huge.Metadata = "instance.huge", "huge", "flavor.huge", nil
	l.spec.Instances = append(l.spec.Instances, huge)
}

func warnsOfOvercommit(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeOvercommit })
}

func TestWatcherOvercommitsOnlyWithApproval(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, auto := range []state.AutoApply{state.ApplySafe, state.ApplyAll} {
		synctest.Test(t, func(t *testing.T) {
			l, save := watchedLab(t)
			l.setSettings(state.Settings{CapPercent: 100, AutoApply: auto})
			l.wantHugeGuest()
			l.setMode(1, spec.ModeDrain)
			save()
			time.Sleep(10 * time.Minute)
			if _, made := l.rec.State().Instances.Get("instance.huge"); made || l.runningByHost()["kvm1"] != 0 ||
				l.rec.State().Plans.Len() != 1 {
				t.Fatalf("%s: want the drain done, and the huge guest waiting\n%s", auto, l.dump())
			}
			l.approvePending()
			if time.Sleep(10 * time.Minute); l.runningTotal() != 5 {
				t.Errorf("%s: the approval wasn't enough\n%s", auto, l.dump())
			}
		})
	}
}

func TestPlanWarnsOfOvercommitUnlessARatioIsWritten(t *testing.T) {
	tier.Of(t, tier.CI)
	ratio := spec.Ratios{RAM: state.DefaultRAMRatio}
	drain := func(l *lab) {
		l.spec.Flavors[0].RAM = 40 << 10
		l.wantInstances(2)
		l.apply()
		l.setMode(1, spec.ModeDrain)
	}
	grow := func(l *lab) {
		l.apply()
		l.spec.Flavors[0].RAM = 40 << 10
	}
	for name, c := range map[string]struct {
		edit         func(*lab)
		warns, waits bool
	}{
		"room":      {func(*lab) {}, false, false},
		"create":    {(*lab).wantHugeGuest, true, true},
		"grow":      {grow, true, true},
		"drain":     {drain, true, false},
		"applied":   {func(l *lab) { l.wantHugeGuest(); l.apply() }, false, false},
		"scheduler": {func(l *lab) { l.wantHugeGuest(); l.spec.Scheduler.Ratios = ratio }, false, false},
		"hosts": {func(l *lab) {
			l.wantHugeGuest()
			l.spec.Hosts[0].Ratios, l.spec.Hosts[1].Ratios = ratio, ratio
		}, false, false},
		"aggregate": {func(l *lab) {
			l.wantHugeGuest()
			l.spec.Aggregates = []spec.Aggregate{
				{Address: "aggregate.all", Name: "all", Hosts: []spec.Address{"host.kvm1", "host.kvm2"}, Ratios: ratio},
			}
		}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.startController()
			defer l.kill()
			l.wantInstances(3)
			c.edit(l)
			p := l.plan()
			v := planner.Judge(p, planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}})
			if warnsOfOvercommit(p) != c.warns || v.Auto == c.waits || len(p.Unplaced)+len(p.Errors) > 0 {
				t.Errorf("%s: %+v, %+v", name, p.Warnings, v)
			}
		})
	}
}
