package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

func (f *fleet) checkPlanNamesResolve(address spec.Address) {
	f.t.Helper()
	p := f.plan()
	if text := fmt.Sprint(p.Errors, p.Warnings); !strings.Contains(text, advise.Command("resolve %s", address)) {
		f.t.Errorf("the plan doesn't name resolve: %s", text)
	}
}

type withoutViolations struct{ testing.TB }

func (t withoutViolations) Errorf(format string, args ...any) {
	if !strings.HasPrefix(format, "violation") {
		t.TB.Errorf(format, args...)
	}
}

// freezes lists ways to freeze the only guest, and the integrity of each copy then.
var freezes = []struct {
	name, copies string
	cause        func(*fleet)
}{
	{"ran at the source after the move", "complete complete", func(f *fleet) { f.workAtSourceAfterMove() }},
	{"runs twice", "complete complete", func(f *fleet) {
		in, _, _ := f.workAtSourceAfterMove()
		f.workByHand("kvm1", in.UUID, 9)
		f.workByHand("kvm2", in.UUID, 10)
	}},
	{"no domain", "complete complete", func(f *fleet) {
		in, _, _ := f.workAtSourceAfterMove()
		f.removeAtBothEnds(in)
	}},
	{"off at both ends", "complete complete", func(f *fleet) { f.offAtBothEnds("kvm1", "kvm2") }},
	{"no domain after a live migration", "complete unknown", func(f *fleet) {
		f.offAtBothEnds("kvm1", "kvm2")
		f.removeAtBothEnds(f.only())
	}},
	{"torn post-copy", "complete complete", func(f *fleet) {
		f.spec.Pools[0].Shared, f.spec.Migration.Timeout, f.spec.Migration.OnTimeout = true, time.Minute, spec.PostCopy
		f.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		ask(plan.Ask{Action: plan.AskMigrate, Instance: f.runningGuest().Address})(f)
		f.world.Inject(sim.Fault{Kind: sim.Tear, Host: "kvm1", Method: "Migrate", Times: 1})
		f.apply()
	}},
	{"off in a pivot", "complete complete", func(f *fleet) {
		in, _ := f.stoppedGuest()
		f.setPower(spec.Running)
		f.apply()
		f.spec.Instances[0].Pool = "pool.b"
		f.world.Inject(sim.Fault{Kind: sim.Delay, Method: "PivotDisk", Times: 1}) // The config drive is first.
		f.world.Inject(sim.Fault{Kind: sim.Drop, Method: "PivotDisk"})
		f.apply()
		f.world.ClearFaults("*")
		f.workAndStop(in, 8)
	}},
	{"moved by hand", "complete complete", func(f *fleet) {
		f.spec.Pools[0].Shared = true
		f.migrateByHand(f.runningGuest(), 1, 2)
	}},
	{"record is behind", "complete", func(f *fleet) { f.stampAhead(state.Operation{Instance: f.runningGuest().Address}) }},
	{"overlay", "complete complete", func(f *fleet) { f.snapshotByHand(f.runningGuest()) }},
	{"overlay of a stopped guest", "complete complete", func(f *fleet) {
		in, _ := f.stoppedGuest()
		f.snapshotByHand(in)
		f.workAndStop(in, 8)
	}},
	{"overlay of a suspended guest", "complete complete", func(f *fleet) {
		f.must(f.openHost(1).SaveDomain(f.t.Context(), f.snapshotByHand(f.runningGuest()).uuid))
	}},
}

// inFreezes runs a test for each copy of each freeze.
func inFreezes(t *testing.T, test func(f *fleet, all *wire.Copies, chosen wire.Copy)) {
	for _, each := range freezes {
		for i := range strings.Fields(each.copies) {
			t.Run(fmt.Sprint(each.name, "/", i), func(t *testing.T) {
				inFleet(t, func(t *testing.T, f *fleet) {
					each.cause(f)
					time.Sleep(10 * time.Minute)
					f.checkPlanNamesResolve(f.only().Address)
					all := f.copiesOf(f.only().Address)
					if !slices.EqualFunc(all.Copies, strings.Fields(each.copies), func(c wire.Copy, want string) bool {
						return c.Integrity == want
					}) {
						t.Fatalf("%+v\n%s", all, f.dump())
					}
					test(f, all, all.Copies[i])
				})
			})
		}
	}
}

//tier:race all
func TestResolveKeepsEachCopy(t *testing.T) {
	tier.Of(t, tier.CI)
	inFreezes(t, func(f *fleet, all *wire.Copies, chosen wire.Copy) {
		want, violations := f.contentOf(chosen), len(f.world.Truth().Violations)
		f.resolve(f.only().Address, chosen.Name)
		if in := f.only(); string(in.Host) != chosen.Host || in.Phase != state.Active {
			f.t.Error(f.dump())
		}
		if chosen.Domain == "running" && f.runningTotal() != 1 {
			f.t.Errorf("guests run on %v", f.runningByHost())
		}
		for _, other := range all.Copies {
			if other.Files[0].Path != chosen.Files[0].Path && !slices.Contains(f.trashedFiles(), other.Files[0].Path) {
				f.t.Errorf("the trash lacks %s", other.Files[0].Path)
			}
		}
		f.checkResolved(want, violations)
		f.passDays(3)
		if f.checkResolved(want, violations); f.rec.State().Trash.Len() > 0 {
			f.t.Errorf("the trash keeps %v", f.trashedFiles())
		}
	})
}

// dyingRecord loses one proposal, as when its proposer is killed.
type dyingRecord struct {
	reconcile.Record
	isFatal func(state.Command) bool
}

func (r dyingRecord) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	if r.isFatal(c) {
		return state.Result{}, context.Canceled
	}
	return r.Record.Propose(ctx, c)
}

// Resolve stops at its first error, so a fault in a call or a commit leaves what a kill there would leave.
//
//tier:race all
func TestInterruptedResolveIsRepeated(t *testing.T) {
	tier.Of(t, tier.All)
	faults := map[string]func(*fleet){}
	for method := range strings.FieldsSeq("DestroyDomain DefineDomain UndefineDomain SetStamp MirrorDisk PivotDisk " +
		"CopyDisk RepointDisks") {
		for _, kind := range []sim.FaultKind{sim.Drop, sim.Lose} {
			faults[fmt.Sprint(kind, " ", method)] = func(f *fleet) { f.world.Inject(sim.Fault{Kind: kind, Method: method}) }
		}
	}
	for name, isFatal := range map[string]func(state.Command) bool{
		"thaw":  func(c state.Command) bool { return c.Freeze != nil && c.Freeze.Thaw },
		"merge": func(c state.Command) bool { return c.Resolve != nil && strings.Contains(c.Resolve.Why, "copied") },
	} {
		faults[name] = func(f *fleet) { f.kill(); f.record = dyingRecord{f.rec, isFatal}; f.startController() }
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			inFreezes(t, func(f *fleet, all *wire.Copies, chosen wire.Copy) {
				want, violations := f.contentOf(chosen), len(f.world.Truth().Violations)
				inject(f)
				if _, err := f.keep(all, chosen.Name); err == nil {
					return
				}
				f.kill()
				f.world.ClearFaults("*")
				f.record = nil
				f.startController()
				f.passDays(2) // The trash must outlast its retention.
				for _, op := range f.rec.State().Operations.All() {
					if len(op.Steps) > 100 {
						t.Errorf("operation %s has gathered %d steps while it waited", op.ID, len(op.Steps))
					}
				}
				if all = f.copiesOf(f.only().Address); all.Find(chosen.ID) == nil { // Its merge has succeeded.
					chosen = all.Copies[slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Domain != "none" })]
				}
				f.resolve(f.only().Address, chosen.ID)
				f.checkResolved(want, violations)
			})
		})
	}
}

func TestResolveRefusesChangedCopiesAndCanBeReverted(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _, dest := f.workAtSourceAfterMove()
		shown := f.copiesOf(in.Address)
		if !shown.Find("kvm1").Newest {
			t.Errorf("%+v", shown)
		}
		f.checkKeepRefused(shown, "kvm3", "no copy named")
		source := f.workAndStop(in, 9)
		f.checkKeepRefused(shown, "kvm2", "have changed")
		done := f.resolve(in.Address, "kvm2")
		f.checkResolved(dest, 0)
		f.checkKeepRefused(f.copiesOf(in.Address), "kvm2", "nothing to resolve")
		f.do(plan.Ask{Action: plan.AskRevert, Instance: in.Address, Name: done.Reverts[0]})
		f.checkResolved(source, 0)
	})
}

func TestResolveRefusesAnIncompleteCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		ask(plan.Ask{Action: plan.AskMigrate, Instance: f.runningGuest().Address})(f)
		f.interruptBefore("migrate")
		f.withoutLoop(func() { f.checkKeepRefused(f.copiesOf(f.only().Address), "kvm2", "incomplete") })
	})
}

func TestResolveNeedsASilentHostFenced(t *testing.T) {
	for _, name := range []string{"kvm1", "kvm2"} {
		inFleet(t, func(t *testing.T, f *fleet) {
			f.offAtBothEnds("kvm1")
			all := f.copiesOf(f.only().Address)
			f.checkKeepRefused(all, "kvm1", "`novaplan fence -by-hand kvm2`")
			want := f.contentOf(*all.Find(name))
			f.setMode(2, spec.ModeFenced)
			f.approve()
			f.resolve(f.only().Address, name)
			if f.apply(); (f.runningTotal() == 1) != (name == "kvm1") {
				t.Errorf("with %s, guests run on %v", name, f.runningByHost())
			}
			f.world.SetCondition("kvm2", sim.Up)
			f.setMode(2, spec.ModeActive)
			f.checkResolved(want, 0)
		})
	}
}

func TestResolveKeepsFirmwareAndTPM(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.uefi()
		f.spec.Images[0].Properties["hw_tpm_version"] = "2.0"
		in := f.runningGuest()
		firmware, tpms := f.firmware(), f.tpms()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(f)
		f.interruptBefore("start")
		f.withoutLoop(func() { f.resolve(in.Address, "kvm1") })
		f.apply()
		f.checkFirmwareKept(firmware)
		f.checkTPMsKept(tpms)
	})
}

func TestResolveFindsTheOverlayOfALostDomain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		taken := f.snapshotByHand(f.runningGuest())
		f.loseDomains()
		f.apply()
		f.checkFailedWith(state.RecreateDomain, "`novaplan resolve")
		f.resolve(f.only().Address, f.copiesOf(f.only().Address).Copies[1].Name)
		f.checkResolved(taken.written, 0)
	})
}

func TestResolveAfterTheTakeoverOfAGuestThatRunsTwice(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, _, _ := f.workAtSourceAfterMove()
		f.workByHand("kvm1", in.UUID, 9)
		want, violations := f.workByHand("kvm2", in.UUID, 10), len(f.world.Truth().Violations)
		f.loseRecord()
		f.takeover()
		f.apply()
		f.resolve(in.Address, "kvm2")
		f.checkResolved(want, violations)
	})
}

func TestResolveLetsABlocklistedHostIn(t *testing.T) {
	inPoolFleet(t, "rbd", nil, func(f *poolFleet) {
		f.cutFirstHost()
		f.apply()
		f.data = f.writeAll(7)
		f.world.SetCondition("kvm1", sim.Up)
		f.world.SetCephCut("kvm1", false)
		f.setMode(1, spec.ModeActive)
		f.tryToApply(time.Minute)
		f.checkKeepRefused(f.copiesOf(f.only().Address), "kvm1", "blocklisted")
		f.resolve(f.only().Address, "")
		if f.checkSees("resolved", f.data); f.isFirstBlocklisted() || f.powerOf(f.only().UUID) != hypervisor.PowerRunning {
			f.t.Error(f.dump())
		}
	})
}

// TestResolveAtEachStep freezes the guest before each step of each scenario, and keeps each copy that can be kept.
//
//tier:race all
func TestResolveAtEachStep(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	apart := 1
	if tier.Samples(t, tier.All) {
		apart = 23
	}
	for i, s := range matrixScenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			cells := slices.CompactFunc(listCells(t, s), func(a, b cell) bool { return a.label == b.label })
			for k, c := range cells {
				for n, copies := 0, 1; c.uuid != "" && (i+k)%apart == 0 && n < copies; n++ {
					t.Run(fmt.Sprint(c.label, "/", n), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { copies = resolveAt(t, s, c, n) })
					})
				}
			}
		})
	}
}

// resolveAt keeps the n-th copy that there is at a point, and returns the number of copies.
func resolveAt(t *testing.T, s scenario, c cell, n int) (copies int) {
	tr := newTrial(t, s)
	tr.cell = c
	tr.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
		if op.ID == c.op.ID && step == c.step && when == operation.Before {
			tr.stop()
		}
	}
	tr.startController()
	tr.approve()
	time.Sleep(time.Hour)
	tr.kill()
	defer tr.kill()
	tr.opts.Trace = nil
	keptOlder := false
	tr.withoutLoop(func() {
		if tr.rec.State().Busy(c.op.Instance) == nil {
			return
		}
		tr.mustCommit(state.Command{Freeze: &state.Freeze{Instance: c.op.Instance, Why: "a call was lost"}})
		all := tr.copiesOf(c.op.Instance)
		t.Logf("%+v", all)
		if copies = len(all.Copies); all.Copies[n].Refusal == "" {
			tr.resolve(c.op.Instance, all.Copies[n].Name)
			keptOlder = !all.Copies[n].Newest
		}
		tr.rememberKept()
		for _, v := range all.Copies[n].Files { // It may be older than another copy.
			tr.kept[v.Path] = true
		}
	})
	p := tr.settle()
	if c.op.MovesOntoReplica() && keptOlder { // It first runs after a merge or a move has given it other files.
		tr.kept[tr.only().Disks[0].Path] = true
	}
	tr.must(tr.c.Housekeeping(t.Context()))
	tr.checkSafety(p)
	if tr.checkConvergence(p); len(tr.findings) > 0 {
		t.Errorf("%v\n%s", tr.findings, tr.dump())
	}
	return copies
}
