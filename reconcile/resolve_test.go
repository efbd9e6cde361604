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

func (l *lab) copiesOf(address spec.Address) *wire.Copies {
	l.t.Helper()
	all, err := l.c.Resolve(l.t.Context(), wire.ResolveRequest{Address: string(address)})
	l.must(err)
	return all
}

func (l *lab) keep(all *wire.Copies, name string) (*wire.Copies, error) {
	return l.c.Resolve(l.t.Context(), wire.ResolveRequest{Address: all.Address, Keep: name, Digest: all.Digest})
}

// resolve keeps the named copy. Without a name it keeps the newest, or else the first that can be kept.
func (l *lab) resolve(address spec.Address, name string) *wire.Copies {
	l.t.Helper()
	if in, _ := l.rec.State().Instances.Get(string(address)); in.Phase == state.Frozen {
		l.checkPlanNamesResolve(address)
	}
	all := l.copiesOf(address)
	at := slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Newest })
	if at < 0 {
		at = slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Refusal == "" })
	}
	if name == "" {
		name = all.Copies[at].Name
	}
	done, err := l.keep(all, name)
	if err != nil {
		l.t.Fatalf("keep %s: %v\n%+v\n%s", name, err, all, l.dump())
	}
	return done
}

func (l *lab) checkPlanNamesResolve(address spec.Address) {
	l.t.Helper()
	p := l.plan()
	if text := fmt.Sprint(p.Errors, p.Warnings); !strings.Contains(text, advise.Command("resolve %s", address)) {
		l.t.Errorf("the plan doesn't name resolve: %s", text)
	}
}

func (l *lab) contentOf(c wire.Copy) sim.Data {
	data, err := l.world.ReadFile(spec.Address(c.Host).Short(), c.Files[0].Path)
	l.must(err)
	return data
}

// checkResolved requires that applies bring the only guest to its desired state with some content. The violations
// that there were before are the freeze's own, and an older disk is the operator's choice.
func (l *lab) checkResolved(want sim.Data, violations int) {
	l.t.Helper()
	time.Sleep(10 * time.Minute) // Late calls arrive.
	l.apply()
	l.must(l.c.Housekeeping(l.t.Context()))
	l.checkGuestSees(l.only().Address, want)
	for _, v := range l.world.Truth().Violations[violations:] {
		if v.Kind != sim.OldDisk {
			l.t.Errorf("%+v", v)
		}
	}
	lenient := *l
	lenient.t = withoutViolations{l.t}
	lenient.checkPlanEmpty()
	if why := l.copiesOf(l.only().Address).Why; why != "" {
		l.t.Error(why)
	}
}

type withoutViolations struct{ testing.TB }

func (t withoutViolations) Errorf(format string, args ...any) {
	if !strings.HasPrefix(format, "violation") {
		t.TB.Errorf(format, args...)
	}
}

func (l *lab) runningGuest() *state.Instance {
	l.wantInstances(1)
	l.applyOnFirst()
	l.writeAll(1)
	return l.only()
}

func (l *lab) offAtBothEnds(up ...string) {
	l.kill()
	l.arriveUnseenAndLosePower(l.t.(*testing.T))
	for _, host := range up {
		l.world.SetCondition(host, sim.Up)
	}
	l.setMode(1, spec.ModeActive)
}

// freezes lists ways to freeze the only guest, and the integrity of each copy then.
var freezes = []struct {
	name, copies string
	cause        func(*lab)
}{
	{"ran at the source after the move", "complete complete", func(l *lab) { l.workAtSourceAfterMove() }},
	{"runs twice", "complete complete", func(l *lab) {
		in, _, _ := l.workAtSourceAfterMove()
		l.workByHand("kvm1", in.UUID, 9)
		l.workByHand("kvm2", in.UUID, 10)
	}},
	{"no domain", "complete complete", func(l *lab) {
		in, _, _ := l.workAtSourceAfterMove()
		l.removeAtBothEnds(in)
	}},
	{"off at both ends", "complete complete", func(l *lab) { l.offAtBothEnds("kvm1", "kvm2") }},
	{"no domain after a live migration", "complete unknown", func(l *lab) {
		l.offAtBothEnds("kvm1", "kvm2")
		l.removeAtBothEnds(l.only())
	}},
	{"torn post-copy", "complete complete", func(l *lab) {
		l.spec.Pools[0].Shared, l.spec.Migration.Timeout, l.spec.Migration.OnTimeout = true, time.Minute, spec.PostCopy
		l.spec.Migration.NativeTLS = spec.TLSNever // Post-copy needs that.
		ask(plan.Ask{Action: plan.AskMigrate, Instance: l.runningGuest().Address})(l)
		l.world.Inject(sim.Fault{Kind: sim.Tear, Host: "kvm1", Method: "Migrate", Times: 1})
		l.apply()
	}},
	{"off in a pivot", "complete complete", func(l *lab) {
		in, _ := l.stoppedGuest()
		l.setPower(spec.Running)
		l.apply()
		l.spec.Instances[0].Pool = "pool.b"
		l.world.Inject(sim.Fault{Kind: sim.Delay, Method: "PivotDisk", Times: 1}) // The config drive is first.
		l.world.Inject(sim.Fault{Kind: sim.Drop, Method: "PivotDisk"})
		l.apply()
		l.world.ClearFaults("*")
		l.workAndStop(in, 8)
	}},
	{"moved by hand", "complete complete", func(l *lab) {
		l.spec.Pools[0].Shared = true
		l.migrateByHand(l.runningGuest(), 1, 2)
	}},
	{"record is behind", "complete", func(l *lab) { l.stampAhead(state.Operation{Instance: l.runningGuest().Address}) }},
	{"overlay", "complete complete", func(l *lab) { l.snapshotByHand(l.runningGuest()) }},
	{"overlay of a stopped guest", "complete complete", func(l *lab) {
		in, _ := l.stoppedGuest()
		l.snapshotByHand(in)
		l.workAndStop(in, 8)
	}},
	{"overlay of a suspended guest", "complete complete", func(l *lab) {
		l.must(l.openHost(1).SaveDomain(l.t.Context(), l.snapshotByHand(l.runningGuest()).uuid))
	}},
}

// inFreezes runs a test for each copy of each freeze.
func inFreezes(t *testing.T, test func(l *lab, all *wire.Copies, chosen wire.Copy)) {
	for _, f := range freezes {
		for i := range strings.Fields(f.copies) {
			t.Run(fmt.Sprint(f.name, "/", i), func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) {
					f.cause(l)
					time.Sleep(10 * time.Minute)
					l.checkPlanNamesResolve(l.only().Address)
					all := l.copiesOf(l.only().Address)
					if !slices.EqualFunc(all.Copies, strings.Fields(f.copies), func(c wire.Copy, want string) bool {
						return c.Integrity == want
					}) {
						t.Fatalf("%+v\n%s", all, l.dump())
					}
					test(l, all, all.Copies[i])
				})
			})
		}
	}
}

//tier:race all
func TestResolveKeepsEachCopy(t *testing.T) {
	tier.Of(t, tier.CI)
	inFreezes(t, func(l *lab, all *wire.Copies, chosen wire.Copy) {
		want, violations := l.contentOf(chosen), len(l.world.Truth().Violations)
		l.resolve(l.only().Address, chosen.Name)
		if in := l.only(); string(in.Host) != chosen.Host || in.Phase != state.Active {
			l.t.Error(l.dump())
		}
		if chosen.Domain == "running" && l.runningTotal() != 1 {
			l.t.Errorf("guests run on %v", l.runningByHost())
		}
		for _, other := range all.Copies {
			if other.Files[0].Path != chosen.Files[0].Path && !slices.Contains(l.trashedFiles(), other.Files[0].Path) {
				l.t.Errorf("the trash lacks %s", other.Files[0].Path)
			}
		}
		l.checkResolved(want, violations)
		l.passDays(3)
		if l.checkResolved(want, violations); l.rec.State().Trash.Len() > 0 {
			l.t.Errorf("the trash keeps %v", l.trashedFiles())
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
	tier.Of(t, tier.CI)
	faults := map[string]func(*lab){}
	for _, method := range strings.Fields("DestroyDomain DefineDomain UndefineDomain SetStamp MirrorDisk PivotDisk " +
		"CopyDisk RepointDisks") {
		for _, kind := range []sim.FaultKind{sim.Drop, sim.Lose} {
			faults[fmt.Sprint(kind, " ", method)] = func(l *lab) { l.world.Inject(sim.Fault{Kind: kind, Method: method}) }
		}
	}
	for name, isFatal := range map[string]func(state.Command) bool{
		"thaw":  func(c state.Command) bool { return c.Freeze != nil && c.Freeze.Thaw },
		"merge": func(c state.Command) bool { return c.Resolve != nil && strings.Contains(c.Resolve.Why, "copied") },
	} {
		faults[name] = func(l *lab) { l.kill(); l.record = dyingRecord{l.rec, isFatal}; l.startController() }
	}
	for name, inject := range faults {
		t.Run(name, func(t *testing.T) {
			inFreezes(t, func(l *lab, all *wire.Copies, chosen wire.Copy) {
				want, violations := l.contentOf(chosen), len(l.world.Truth().Violations)
				inject(l)
				if _, err := l.keep(all, chosen.Name); err == nil {
					return
				}
				l.kill()
				l.world.ClearFaults("*")
				l.record = nil
				l.startController()
				l.passDays(2) // The trash must outlast its retention.
				for _, op := range l.rec.State().Operations.All() {
					if len(op.Steps) > 100 {
						t.Errorf("operation %s has gathered %d steps while it waited", op.ID, len(op.Steps))
					}
				}
				if all = l.copiesOf(l.only().Address); all.Find(chosen.ID) == nil { // Its merge has succeeded.
					chosen = all.Copies[slices.IndexFunc(all.Copies, func(c wire.Copy) bool { return c.Domain != "none" })]
				}
				l.resolve(l.only().Address, chosen.ID)
				l.checkResolved(want, violations)
			})
		})
	}
}

func (l *lab) checkKeepRefused(all *wire.Copies, name, want string) {
	l.t.Helper()
	before := l.only().Generation
	if _, err := l.keep(all, name); err == nil || !strings.Contains(err.Error(), want) || l.only().Generation != before {
		l.t.Errorf("keep %s: %v, want %q", name, err, want)
	}
}

func TestResolveRefusesChangedCopiesAndCanBeReverted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _, dest := l.workAtSourceAfterMove()
		shown := l.copiesOf(in.Address)
		if !shown.Find("kvm1").Newest {
			t.Errorf("%+v", shown)
		}
		l.checkKeepRefused(shown, "kvm3", "no copy named")
		source := l.workAndStop(in, 9)
		l.checkKeepRefused(shown, "kvm2", "have changed")
		done := l.resolve(in.Address, "kvm2")
		l.checkResolved(dest, 0)
		l.checkKeepRefused(l.copiesOf(in.Address), "kvm2", "nothing to resolve")
		l.do(plan.Ask{Action: plan.AskRevert, Instance: in.Address, Name: done.Reverts[0]})
		l.checkResolved(source, 0)
	})
}

func TestResolveRefusesAnIncompleteCopy(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		ask(plan.Ask{Action: plan.AskMigrate, Instance: l.runningGuest().Address})(l)
		l.interruptBefore("migrate")
		l.withoutLoop(func() { l.checkKeepRefused(l.copiesOf(l.only().Address), "kvm2", "incomplete") })
	})
}

// withoutLoop runs a command of a new controller before any operation is resumed.
func (l *lab) withoutLoop(command func()) {
	l.c = reconcile.New(l.rec, l.world, l.opts)
	defer l.startController()
	defer l.c.Close()
	command()
}

func TestResolveNeedsASilentHostFenced(t *testing.T) {
	for _, name := range []string{"kvm1", "kvm2"} {
		inLab(t, func(t *testing.T, l *lab) {
			l.offAtBothEnds("kvm1")
			all := l.copiesOf(l.only().Address)
			l.checkKeepRefused(all, "kvm1", "`novaplan fence -by-hand kvm2`")
			want := l.contentOf(*all.Find(name))
			l.setMode(2, spec.ModeFenced)
			l.approve()
			l.resolve(l.only().Address, name)
			if l.apply(); (l.runningTotal() == 1) != (name == "kvm1") {
				t.Errorf("with %s, guests run on %v", name, l.runningByHost())
			}
			l.world.SetCondition("kvm2", sim.Up)
			l.setMode(2, spec.ModeActive)
			l.checkResolved(want, 0)
		})
	}
}

func TestResolveKeepsFirmwareAndTPM(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.uefi()
		l.spec.Images[0].Properties["hw_tpm_version"] = "2.0"
		in := l.runningGuest()
		firmware, tpms := l.firmware(), l.tpms()
		ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address, Cold: true})(l)
		l.interruptBefore("start")
		l.withoutLoop(func() { l.resolve(in.Address, "kvm1") })
		l.apply()
		l.checkFirmwareKept(firmware)
		l.checkTPMsKept(tpms)
	})
}

func TestResolveFindsTheOverlayOfALostDomain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		taken := l.snapshotByHand(l.runningGuest())
		l.loseDomains()
		l.apply()
		l.checkFailedWith(state.RestoreDomain, "`novaplan resolve")
		l.resolve(l.only().Address, l.copiesOf(l.only().Address).Copies[1].Name)
		l.checkResolved(taken.written, 0)
	})
}

func TestResolveAfterTheTakeoverOfAGuestThatRunsTwice(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, _, _ := l.workAtSourceAfterMove()
		l.workByHand("kvm1", in.UUID, 9)
		want, violations := l.workByHand("kvm2", in.UUID, 10), len(l.world.Truth().Violations)
		l.loseRecord()
		l.takeover()
		l.apply()
		l.resolve(in.Address, "kvm2")
		l.checkResolved(want, violations)
	})
}

func TestResolveLetsABlocklistedHostIn(t *testing.T) {
	inPoolLab(t, "rbd", nil, func(l *poolLab) {
		l.cutFirstHost()
		l.apply()
		l.data = l.writeAll(7)
		l.world.SetCondition("kvm1", sim.Up)
		l.world.SetCephCut("kvm1", false)
		l.setMode(1, spec.ModeActive)
		l.tryToApply(time.Minute)
		l.checkKeepRefused(l.copiesOf(l.only().Address), "kvm1", "blocklisted")
		l.resolve(l.only().Address, "")
		if l.checkSees("resolved", l.data); l.isFirstBlocklisted() || l.powerOf(l.only().UUID) != hypervisor.PowerRunning {
			l.t.Error(l.dump())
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
		apart = 11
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
