package reconcile_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// These fail a test unless the fleet is as it should be.

func (f *fleet) wantLastFailure(action state.Action, text string) {
	f.t.Helper()
	if op := f.lastOperation(action); op.Phase != state.Failed || !strings.Contains(op.Error, text) {
		f.t.Errorf("it is %s with %q; want a failure with %q", op.Phase, op.Error, text)
	}
}

// wantStage fails unless kvm1 is in a stage, and its last evidence or its reason to wait has a text.
func (f *fleet) wantStage(stage state.FenceStage, text string) {
	f.t.Helper()
	fencing := f.rec.State().HostFencing("host.kvm1")
	if len(fencing.Steps) > 0 {
		fencing.Waits += fencing.Steps[len(fencing.Steps)-1].Evidence
	}
	if fencing.Stage != stage || !strings.Contains(fencing.Waits, text) {
		f.t.Fatalf("want %s and %q: %+v\n%s", stage, text, fencing, f.dump())
	}
}

func (f *fleet) checkRefused(p *plan.Plan, want string) {
	f.t.Helper()
	if len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, want) {
		f.t.Errorf("the plan's errors are %+v, want %q", p.Errors, want)
	}
}

// checkFilters checks that every NIC's filters match the spec and that no host keeps unused filters.
func (f *fleet) checkFilters() {
	f.t.Helper()
	truth := f.world.Truth()
	for _, d := range stampedDomains(truth) {
		in := f.instance(d.Stamp.Address)
		if in == nil || in.Adopt != nil || f.fenced(d.Host) {
			continue
		}
		var want []int
		if len(in.SecurityGroups) > 0 {
			want = []int{f.spec.SecurityGroups[0].Rules[0].FirstPort}
		}
		for _, nic := range d.Definition.NICs {
			filter, ok := d.Filters[nic.MAC]
			if got := portsOf(filter); !ok || nic.Filter == nil || filter.Closed != (want != nil) || !slices.Equal(got, want) {
				f.t.Errorf("%s on %s lets pass %v, want %v (filter %t)", d.Stamp.Address, d.Host, got, want, ok)
			}
		}
	}
	for _, left := range truth.UnusedFilters {
		if host, _, _ := strings.Cut(left, " "); !f.fenced(host) {
			f.t.Errorf("network filters are left: %s", left)
		}
	}
}

func (f *fleet) checkWarns(want ...string) {
	f.t.Helper()
	got := fmt.Sprint(f.plan().Warnings)
	for _, text := range want {
		if !strings.Contains(got, text) {
			f.t.Errorf("the warnings lack %q: %s", text, got)
		}
	}
}

func (f *fleet) checkClean() {
	f.t.Helper()
	f.checkFindings()
	if p := f.plan(); !p.Empty() || len(p.Errors)+len(p.Warnings) > 0 {
		f.t.Errorf("the plan has %+v %+v %+v\n%s", p.Changes, p.Errors, p.Warnings, f.dump())
	}
}

// expectAttention checks the list that follows from the drift controller's findings, and the one of novaplan status.
// Each item must contain one of the texts, in order.
func (f *fleet) expectAttention(texts ...string) {
	f.t.Helper()
	status, _ := f.c.DriftStatus()
	kept := attention.Input{
		State: f.rec.State(), Now: time.Now(), Seen: f.c.LastObservation(), Drift: &status, Gaps: status.Gaps,
	}
	fresh := kept
	seen, err := f.c.Observe(f.t.Context(), nil)
	if err == nil {
		fresh.Seen, fresh.IsFresh = seen, true
		fresh.Gaps, err = f.c.FindGaps(f.t.Context(), fresh.State, seen)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	for _, in := range []attention.Input{kept, fresh} {
		var got []string
		for _, item := range attention.Find(in).Items {
			got = append(got, string(item.Kind)+" "+item.Subject+": "+item.Problem)
		}
		if !slices.EqualFunc(got, texts, strings.Contains) {
			f.t.Errorf("with a new look %t: got %q, want %q\n%s", in.IsFresh, got, texts, f.dump())
		}
	}
}

func (f *fleet) expectDrained() {
	f.t.Helper()
	if on := f.runningByHost(); on["kvm1"] != 0 || on["kvm2"] != 4 {
		f.t.Errorf("guests on %v\n%s", on, f.dump())
	}
	f.expectAttention()
}

func (f *fleet) wantBoots(want ...int) {
	f.t.Helper()
	if got := f.boots(); !slices.Equal(got, want) {
		f.t.Errorf("the guests were started %v times, want %v\n%s", got, want, f.dump())
	}
}

func (f *fleet) wantSetback(a spec.Address, want string) {
	f.t.Helper()
	got := "none"
	if in, _ := f.rec.State().Instances.Get(string(a)); in.Setback != nil {
		got = fmt.Sprintf("away %t, reverted %t, halts %t", in.Setback.Away, in.Setback.Reverted, in.Setback.HasHalted())
	}
	if got != want {
		f.t.Errorf("the setback of %s is %q, want %q\n%s", a, got, want, f.dump())
	}
}

func (f *fleet) checkPlanSays(want string) {
	f.t.Helper()
	p := f.plan()
	if text := fmt.Sprint(p.Changes, p.Warnings, p.Errors); !strings.Contains(text, want) {
		f.t.Fatalf("no %q in %s", want, text)
	}
}

// checkNoViolations fails the test if the simulator has detected a violation.
func (f *fleet) checkNoViolations() {
	f.t.Helper()
	for _, v := range f.world.Truth().Violations {
		if v.Kind != sim.OldDisk || !f.kept[v.Path] {
			f.t.Fatalf("violation: %+v\n%s", v, f.dump())
		}
	}
}

func (f *fleet) checkFailedWith(action state.Action, text string) {
	f.t.Helper()
	if op := f.lastOperation(action); !strings.Contains(op.Error, text) {
		f.t.Errorf("want the error %q\n%s", text, f.dump())
	}
}

// checkTPMsKept checks that each TPM's state descends from the one that it had.
func (f *fleet) checkTPMsKept(before map[string]string) {
	f.t.Helper()
	for _, in := range f.rec.State().Instances.All() {
		if is, was := f.tpms()[in.UUID], before[in.UUID]; !strings.HasPrefix(is, was) {
			f.t.Errorf("the TPM of %s has %q, and had %q", in.UUID, is, was)
		}
	}
}

// checkAskRefused checks that a command is planned with no operation, and with an error that says want.
func (f *fleet) checkAskRefused(a plan.Ask, want string) {
	f.t.Helper()
	p, _, err := f.c.Plan(f.t.Context(), new(f.copySpec()), plan.Options{Asks: []plan.Ask{a}})
	if f.must(err); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), want) {
		f.t.Errorf("%d operations and the errors %v, want %q", len(p.Operations), p.Errors, want)
	}
}

// checkConverged fails unless every operation ended well and nothing is left to do.
func (f *fleet) checkConverged() {
	f.t.Helper()
	for id, op := range f.rec.State().Operations.All() {
		if op.Phase != state.Done {
			f.t.Errorf("operation %s %s %s is %s: %s", id, op.Action, op.Instance, op.Phase, op.Error)
		}
	}
	f.checkPlanEmpty()
}

// checkPlanEmpty fails unless nothing is left to do.
func (f *fleet) checkPlanEmpty() {
	f.t.Helper()
	if p := f.plan(); !p.Empty() || len(p.Errors) > 0 {
		f.t.Errorf("the next plan is not empty: %+v %+v", p.Changes, p.Errors)
	}
	f.checkInvariants()
}

// checkInvariants checks the invariants against the true state of the simulated hosts.
func (f *fleet) checkInvariants() {
	f.t.Helper()
	truth := f.world.Truth()
	st := f.rec.State()
	for _, v := range truth.Violations {
		if v.Kind != sim.OldDisk || !f.kept[v.Path] {
			f.t.Errorf("violation: %+v", v)
		}
	}
	used := map[string]bool{}
	for _, inst := range st.Instances.All() {
		for _, d := range inst.Disks {
			used[f.poolPrefix(inst.PoolOf(d).Shared, inst.Host)+d.Path] = true
		}
		if source := inst.KeptSource(); source != nil {
			for _, d := range source.Disks {
				used[f.poolPrefix(false, source.Host)+d.Path] = true
			}
		}
		if inst.Kept != nil {
			for _, d := range inst.Kept.Disks {
				used[f.poolPrefix(inst.Pool.Shared, inst.Host)+d.Path] = true
			}
		}
	}
	for _, tr := range st.Trash.All() {
		for _, d := range tr.Disks {
			used[f.poolPrefix(tr.PoolOf(d).Shared, tr.Host)+d.Path] = true
			used[f.poolPrefix(tr.Pool.Shared, tr.Host)+disk.At(tr.Host, tr.Pool, d.Path).Seal(tr.Seal).Path()] = true
		}
	}
	for _, r := range st.Replicas.All() {
		for _, each := range r.Copy.Files() {
			used[f.poolPrefix(false, each.Host)+each.Path] = true
		}
		for _, each := range r.Spent { // A former base has to wait for a layer on it that is in the trash.
			used[f.poolPrefix(false, each.Host)+each.Path] = used[f.poolPrefix(false, each.Host)+each.Path] ||
				slices.ContainsFunc(f.trashedFiles(), func(file string) bool {
					return disk.RoleOf(path.Base(file)) == disk.RoleTop && st.HasInTrash(each.Host, each.Pool, file)
				})
		}
	}
	for _, s := range st.Shelved.All() {
		for _, set := range s.Sets() {
			for _, d := range set.Disks() {
				used[f.poolPrefix(s.Pool.Shared, set.Host)+d.Path] = true
			}
		}
	}
	for _, s := range st.Snapshots.All() {
		for _, p := range s.AllParts() {
			used[f.poolPrefix(p.Pool.Shared, s.Host)+p.Disk.Path] = true
			used[f.poolPrefix(p.Pool.Shared, s.Host)+path.Dir(p.Disk.Path)+"/"+disk.StemOf(path.Base(p.Disk.Path))+".qcow2"] = true
			used[f.poolPrefix(p.Pool.Shared, s.Host)+disk.At(s.Host, p.Pool, p.Disk.Path).Seal(p.Seal).Path()] = true
		}
	}
	for _, file := range f.backupFilesInPools() {
		used[file] = true
	}
	for _, v := range st.Volumes.All() {
		used[f.poolPrefix(v.Pool.Shared, v.Host)+v.Path] = true
	}
	for _, d := range truth.Domains {
		for _, file := range d.Disks { // disks of unmanaged domains
			used[file] = used[file] || d.Stamp == nil
			used[d.Host+":"+file] = used[d.Host+":"+file] || d.Stamp == nil
		}
	}
	for _, file := range slices.Collect(maps.Keys(used)) {
		if volume, name, ok := state.CutSnapshot(file); ok { // Its label is named like that of a copy.
			used[path.Dir(volume)+"/"+name+".qcow2"] = true
		}
	}
	for _, d := range truth.Disks {
		if isFirmware(d) || isMarker(d) { // see checkFirmwareKept
			continue
		}
		at := d.Host
		if at != "" {
			at += ":"
		}
		if image, ok := disk.ImageOfLabel(d.Path); ok && (used[at+image+".qcow2"] || used[at+image+".img"]) {
			continue
		}
		if strings.Contains(d.Path, "/np-image-") || strings.Contains(d.Path, "image") || used[at+d.Path] {
			continue
		}
		if f.lateCreates && d.Allocated <= sim.EmptyDisk {
			continue
		}
		f.t.Errorf("orphan disk %s%s", at, d.Path)
	}
	for _, d := range truth.Domains {
		if d.Stamp == nil || d.Stamp.Cluster != st.ClusterID || d.Power == hypervisor.PowerOff && f.fenced(d.Host) {
			continue // a dead host keeps its definitions until it is back
		}
		inst, ok := st.Instances.Get(d.Stamp.Address)
		if !ok || inst.UUID != d.UUID || f.hostName(inst.Host) != d.Host {
			f.t.Errorf("orphan domain %s on %s (%s)", d.Name, d.Host, d.Power)
		}
	}
}

// checkFirmwareKept checks that guests still have their UEFI variables.
func (f *fleet) checkFirmwareKept(before map[string]string) {
	f.t.Helper()
	now := f.firmware()
	for _, in := range f.rec.State().Instances.All() {
		if was, is := before[in.UUID], now[in.UUID]; was != "" && was != is {
			f.t.Errorf("the UEFI of %s has kept %q, and had %q", in.Address, is, was)
		}
	}
}

// wantReboots waits, and checks how many reboots of hosts the history has, and how many of them are to be told.
func (f *fleet) wantReboots(all, told int) {
	f.t.Helper()
	time.Sleep(5 * time.Minute)
	for e := range f.rec.State().EventsAfter(0) {
		if e.Outcome == state.OutcomeRebooted {
			all, told = all-1, told-1
		} else if e.Message == "it has rebooted" {
			all--
		}
	}
	if all != 0 || told != 0 {
		f.t.Errorf("the history lacks %d reboots, and %d that are to be told", all, told)
	}
}

// wantFirstOff fails unless vm[0] is off with its stop, and was started no more than starts times.
func (f *fleet) wantFirstOff(starts int) {
	f.t.Helper()
	in, _ := f.vm(0)
	if s := in.RecordedStop; s == nil || s.By != "ann" || s.Reason != "compromised" {
		f.t.Errorf("its stop is %v", s)
	}
	for _, d := range f.world.Truth().Domains {
		if d.UUID == in.UUID && (d.Power.Active() || d.Starts > starts) {
			f.t.Errorf("it is %s after %d starts\n%s", d.Power, d.Starts, f.dump())
		}
	}
}

func (f *fleet) checkFrozen(why string) {
	f.t.Helper()
	if in := f.only(); in.Phase != state.Frozen || !strings.Contains(in.Why, why) {
		f.t.Fatalf("it is %s on %s, want it frozen with %q: %s\n%s", in.Phase, in.Host, why, in.Why, f.dump())
	}
}
