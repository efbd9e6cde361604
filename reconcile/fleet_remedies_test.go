package reconcile_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These lose or replace the record, and take the ways out of mishaps.

// restoreHeld makes old the record, as the restore of an archive does. No controller may be running.
func (f *fleet) restoreHeld(old state.State) {
	f.t.Helper()
	worked := f.rec.State().Epoch
	f.useOldRecord(old)
	f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Hold: true}})
	f.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
}

// beginAtFloor replaces the empty record by one that waits for the upgrade of a member of the previous release.
func (f *fleet) beginAtFloor() {
	f.rewriteRecord(func(st *state.State) { st.Level = state.Floor })
}

// useOldRecord goes on with an old copy of the record, in a term above all that its hosts have seen.
func (f *fleet) useOldRecord(old state.State) {
	term := f.rec.Term()
	f.rec = cluster.NewMemoryFrom(old, time.Now)
	for f.rec.Term() <= term {
		f.rec.Depose()
	}
}

// rewriteRecord restarts the controller on an edited record, such as one that an earlier release would have left.
func (f *fleet) rewriteRecord(edit func(*state.State)) {
	f.kill()
	st := f.rec.State()
	edit(&st)
	f.useOldRecord(st.Reindex())
	f.startController()
}

// restore switches to an older record as if it were restored from an archive.
func (f *fleet) restore(old state.State) {
	f.t.Helper()
	worked := f.rec.State().Epoch
	f.useOldRecord(old)
	f.mustCommit(state.Command{Outdate: &state.Outdate{Why: state.OutcomeUnknown, Incomplete: true}})
	f.mustCommit(state.Command{TakeUp: &state.BeginEpoch{Epoch: worked}})
	f.startController()
}

func (f *fleet) copiesOf(address spec.Address) *wire.Copies {
	f.t.Helper()
	all, err := f.c.Resolve(f.t.Context(), wire.ResolveRequest{Address: string(address)})
	f.must(err)
	return all
}

func (f *fleet) keep(all *wire.Copies, name string) (*wire.Copies, error) {
	return f.c.Resolve(f.t.Context(), wire.ResolveRequest{Address: all.Address, Keep: name, Digest: all.Digest})
}

// resolve keeps the named copy. Without a name it keeps the newest, or else the first that can be kept.
func (f *fleet) resolve(address spec.Address, name string) *wire.Copies {
	f.t.Helper()
	if in, _ := f.rec.State().Instances.Get(string(address)); in.Phase == state.Frozen {
		f.checkPlanNamesResolve(address)
	}
	all := f.copiesOf(address)
	at := slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Newest })
	if at < 0 {
		at = slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Refusal == "" })
	}
	if name == "" {
		name = all.Copies[at].Name
	}
	done, err := f.keep(all, name)
	if err != nil {
		f.t.Fatalf("keep %s: %v\n%+v\n%s", name, err, all, f.dump())
	}
	return done
}

func (f *fleet) contentOf(c wire.Copy) sim.Data {
	data, err := f.world.ReadFile(spec.Address(c.Host).Short(), c.Files[0].Path)
	f.must(err)
	return data
}

// checkResolved requires that applies bring the only guest to its desired state with some content. The violations
// that there were before are the freeze's own, and an older disk is the operator's choice.
func (f *fleet) checkResolved(want sim.Data, violations int) {
	f.t.Helper()
	time.Sleep(10 * time.Minute) // Late calls arrive.
	f.apply()
	f.must(f.c.Housekeeping(f.t.Context()))
	f.checkGuestSees(f.only().Address, want)
	for _, v := range f.world.Truth().Violations[violations:] {
		if v.Kind != sim.OldDisk {
			f.t.Errorf("%+v", v)
		}
	}
	lenient := *f
	lenient.t = withoutViolations{f.t}
	lenient.checkPlanEmpty()
	if why := f.copiesOf(f.only().Address).Why; why != "" {
		f.t.Error(why)
	}
}

func (f *fleet) checkKeepRefused(all *wire.Copies, name, want string) {
	f.t.Helper()
	before := f.only().Generation
	if _, err := f.keep(all, name); err == nil || !strings.Contains(err.Error(), want) || f.only().Generation != before {
		f.t.Errorf("keep %s: %v, want %q", name, err, want)
	}
}

// loseRecord begins with a new record, which knows nothing.
func (f *fleet) loseRecord() {
	f.t.Helper()
	f.kill()
	f.rec = cluster.NewMemory(state.Sim)
	f.startController()
}

// takeover runs a takeover and returns its messages about files that it left alone.
func (f *fleet) takeover(gone ...spec.Address) []string {
	f.t.Helper()
	wanted, before := f.copySpec(), f.rec.State().LastEvent
	if err := f.c.Takeover(f.t.Context(), &wanted, gone, "test"); err != nil {
		f.t.Fatalf("%v\n%s", err, f.dump())
	}
	var left []string
	for e := range f.rec.State().EventsAfter(before) {
		if e.Kind == state.NoteLeft {
			left = append(left, e.Message)
		}
	}
	return left
}

// checkNothingToDo fails unless nothing is left to do. Files that only the lost record knew are left.
func (f *fleet) checkNothingToDo() {
	f.t.Helper()
	if p := f.plan(); !p.Empty() || len(p.Errors) > 0 {
		f.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
}

// purge deletes everything in the trash now.
func (f *fleet) purge(name string) (planner.PurgeResult, error) {
	f.t.Helper()
	e := planner.PurgeRequest{Confirmed: name, By: "joe", Request: "now"}
	for id := range f.rec.State().Trash.All() {
		e.Trash = append(e.Trash, id)
	}
	return f.c.EmptyTrash(f.t.Context(), e)
}

// emptyTrashBothWays lets the trash expire, and purges it too. It returns what was said.
func (f *fleet) emptyTrashBothWays() string {
	time.Sleep(48 * time.Hour)
	expired := f.c.Housekeeping(f.t.Context())
	purged, err := f.purge("default")
	return fmt.Sprint(expired, purged.Kept, err)
}

// declareHostGone says in a takeover that a host which doesn't answer is off for good.
func (f *fleet) declareHostGone(host spec.Address) {
	f.t.Helper()
	wanted := f.copySpec()
	if err := f.c.Takeover(f.t.Context(), &wanted, []spec.Address{host}, "test"); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) declareFirstGone() {
	f.must(f.c.Takeover(f.t.Context(), nil, []spec.Address{"host.kvm1"}, "test"))
}

// fenceFirstHost marks kvm1 fenced some time after it died, and applies the spec.
func (f *fleet) fenceFirstHost() {
	time.Sleep(10 * time.Minute)
	f.setMode(1, spec.ModeFenced)
	f.approve()
	time.Sleep(10 * time.Minute)
	f.apply()
}

func (f *fleet) evacuateFirst() {
	f.t.Helper()
	f.world.SetCondition("kvm1", sim.Down)
	f.must(f.c.Fence(f.t.Context(), planner.FenceRequest{Host: "host.kvm1", By: "test", ByHand: true}))
	p, err := f.c.Evacuate(f.t.Context(), plan.Evacuation{Of: []spec.Address{"host.kvm1"}}, "test")
	if f.must(err); len(p.Operations) != len(f.spec.Instances) {
		f.t.Fatal(p.Errors, p.Warnings, p.Unplaced)
	}
}
