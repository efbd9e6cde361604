package reconcile_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// finding is a way in which a trial fails to converge. A breach of safety is none: it fails the test at once.
type finding string

const (
	staysOpen   finding = "stays open"       // an operation or a freeze outlasts the apply, and is no documented wait
	noRemedy    finding = "no remedy"        // work remains, and the plan doesn't say what to do
	unconverged finding = "doesn't converge" // work remains after the disturbance has ended
	leak        finding = "leak"             // a host has a file or a domain that the record doesn't know
)

// addForeignGuests gives each host a domain that isn't ours, with a disk in our pool.
func (tr *trial) addForeignGuests() {
	for _, host := range tr.spec.Hosts {
		if !tr.isUp(host.Name) || tr.rec.State().HostMode(host.Address) == "" {
			continue
		}
		h, name := tr.world.OpenDirect(host.Name), "foreign-"+host.Name
		pool := hypervisor.Pool{Path: tr.spec.Pools[0].Path, Shared: tr.spec.Pools[0].Shared}
		_, err := h.EnsurePool(tr.t.Context(), pool)
		tr.must(err)
		v, err := h.CreateVolume(tr.t.Context(), pool, hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 1 << 20})
		tr.must(err)
		_, err = tr.world.DefineForeign(host.Name, name, v.Path)
		tr.must(err)
	}
	tr.foreign = describeForeign(tr.world.Truth())
}

func describeForeign(truth sim.Truth) (all string) {
	for _, d := range truth.Domains {
		if strings.HasPrefix(d.Name, "foreign-") {
			all += fmt.Sprintln(d.Host, d.Name, d.Power, d.Starts, d.Stamp, d.VCPUs, d.MemoryMiB, d.Sees)
		}
	}
	return all
}

// checkSafety fails the test for a guest that ran twice, a lost write or a foreign object that was touched.
func (tr *trial) checkSafety(p *plan.Plan) {
	tr.rememberKept()
	truth := tr.world.Truth()
	for _, v := range truth.Violations {
		if v.Kind == sim.OldDisk && tr.wasExchangeAbandoned(v.UUID) {
			tr.kept[v.Path] = true
		}
		if v.Kind != sim.OldDisk || !tr.kept[v.Path] {
			tr.t.Errorf("unsafe: %s of %s on %v", v.Kind, v.Path, v.Hosts)
		}
	}
	if now := describeForeign(truth); now != tr.foreign {
		tr.t.Errorf("unsafe: the foreign guests were\n%s and are\n%s", tr.foreign, now)
	}
	for _, d := range truth.Deletions {
		if slices.ContainsFunc(tr.overlays, func(o hypervisor.DiskRename) bool { return o.To == d.Path }) {
			tr.t.Errorf("unsafe: the foreign overlay %s was deleted", d.Path)
		}
	}
	for _, w := range tr.writes {
		if !slices.ContainsFunc(truth.Disks, func(d sim.DiskTruth) bool { return slices.Contains(d.Layer[:], w.value) }) {
			tr.t.Errorf("unsafe: no file has a write to %s", w.path)
		}
	}
	for _, d := range truth.Domains {
		in := tr.findInstance(d.UUID)
		if in == nil || in.Host.Short() != d.Host || !tr.isUp(d.Host) || tr.rec.State().Busy(in.Address) != nil {
			continue
		}
		isRefused := slices.ContainsFunc(p.Errors, func(m plan.Message) bool { return m.Address == in.Address })
		if d.Power != hypervisor.PowerOff || !isRefused { // Otherwise no apply starts it.
			tr.checkGuest(in, d)
		}
	}
}

// checkGuest requires that a guest sees what it wrote, and uses nothing that the record has given up or doesn't count.
func (tr *trial) checkGuest(in *state.Instance, d sim.DomainTruth) {
	for _, w := range tr.writes {
		sees := slices.ContainsFunc(d.Sees, func(v sim.DiskView) bool { return slices.Contains(v.Data[:], w.value) })
		if w.uuid == in.UUID && !sees && !tr.mayLack(in, w) {
			tr.t.Errorf("unsafe: %s doesn't see its write to %s", in.Address, w.path)
		}
	}
	if d.Power == hypervisor.PowerOff {
		return
	}
	for _, v := range d.Sees {
		if v.Broken || tr.rec.State().HasInTrash(in.Host, in.Pool, v.Path) {
			tr.t.Errorf("unsafe: %s is %s on %s, which is in the trash or incomplete", in.Address, d.Power, v.Path)
		}
	}
	// Size includes what a failed resize has plugged in.
	if d.Power.Active() && (d.VCPUs > in.Size.VCPUs || d.VCPUs < in.Nominal().VCPUs) {
		tr.t.Errorf("unsafe: %s has %d vCPUs, and the record counts %d", in.Address, d.VCPUs, in.Size.VCPUs)
	}
}

// mayLack reports whether a guest has lost the disk with a write on request, or as the manual says for a dead host.
func (tr *trial) mayLack(in *state.Instance, w guestWrite) bool {
	isCreate := tr.op.Action == state.Create && !tr.op.Kind.Returns()
	addsDisk := tr.op.Kind == state.RebuildElsewhere || tr.op.Action == state.Resize || tr.wasExchangeAbandoned(w.uuid)
	if w.uuid == tr.uuid && tr.lost != "" && (isCreate || addsDisk && !w.recorded) {
		return true // The host died before the new disk was the guest's, and the trash has it.
	}
	hasDisk := slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Path == w.path })
	for _, op := range tr.rec.State().Operations.All() {
		replaces := op.Action.ExchangesDisks() && op.Action != state.Rescue || op.Reverts || op.Kind.LeavesDisks()
		switch {
		case op.Instance != in.Address:
		case op.Action == state.Detach && op.Volume.Path == w.path,
			replaces && op.Phase == state.Done && w.recorded && !hasDisk,
			op.Action == state.RebuildOrRestore && !hasDisk && tr.keepsUnreadyRebuild(in, w.path):
			return true
		}
	}
	return false
}

// keepsUnreadyRebuild reports whether the spec lets a failed rebuild stand, and the trash has the disk that it replaced.
func (tr *trial) keepsUnreadyRebuild(in *state.Instance, path string) bool {
	st := tr.rec.State()
	watch := st.Desired.WatchOf(in.Address)
	return watch.Ready != nil && !watch.AutoRevert && st.HasInTrash(in.Host, in.Pool, path)
}

// wasExchangeAbandoned reports whether a guest keeps its old disks because its host died before an exchange was final.
func (tr *trial) wasExchangeAbandoned(uuid string) bool {
	return uuid == tr.uuid && tr.lost != "" && tr.op.Action.ExchangesDisks() && !tr.pastFinal
}

// checkEnded applies the rule that one fault ends by itself or names its remedy.
func (tr *trial) checkEnded(p *plan.Plan) {
	st := tr.rec.State()
	for op := range st.Open() {
		if op.Phase != state.Pending && !tr.mayWait(op) {
			tr.findings[staysOpen] = fmt.Sprint(op.Action, ": ", tr.c.ParkedCause(op.ID))
		}
	}
	for _, in := range st.Instances.All() {
		if in.Phase == state.Frozen && st.Busy(in.Address) == nil {
			tr.findings[staysOpen] = in.Why
		}
	}
	// An error may follow from the disturbed guest or a dead host, whose message then has the advice.
	advises := func(m plan.Message) bool { return len(m.Detail) > 0 || strings.Contains(m.Summary, "; apply ") }
	for _, e := range p.Errors {
		helps := func(m plan.Message) bool {
			isCause := m.Address != "" && (m.Address == tr.op.Instance || m.Address.Short() == tr.lost)
			return advises(m) && (m.Address == e.Address || isCause)
		}
		if !slices.ContainsFunc(slices.Concat(p.Errors, p.Warnings), helps) {
			tr.findings[noRemedy] = e.Summary
		}
	}
	if st.OpenOperations() == 0 && len(p.Operations) > 0 {
		op := tr.lastOperation(p.Operations[0].Action)
		if !strings.Contains(op.Error, "`novaplan ") && !strings.Contains(op.Error, hypervisor.ErrRefused.Error()) {
			tr.findings[noRemedy] = fmt.Sprintf("each apply repeats %s: %s", op.Action, op.Error)
		}
	}
}

// mayWait reports whether the manual lets an operation wait while the disturbance lasts.
func (tr *trial) mayWait(op *state.Operation) bool {
	in, ok := tr.rec.State().Instances.Get(string(op.Instance))
	switch remedy := operation.RemedyOf(tr.c.ParkedCause(op.ID)); op.Action {
	case state.Migrate: // Only dead hosts have the newest disks.
		return remedy == operation.ReviveHost && op.To.Short() == tr.lost && ok && in.NeedsCopy() &&
			(tr.pastFinal || op.Kind == state.Evacuate || op.Kind == state.Live && tr.step == state.StepMoved)
	case state.MoveDisks:
		return remedy == operation.ResumeGuest
	case state.Unclaim: // A host that has left the spec can't be marked as fenced.
		return remedy == operation.DeclareGone
	}
	return false
}

// checkConvergence requires that nothing is left to do, and nothing is left behind.
func (tr *trial) checkConvergence(p *plan.Plan) {
	if !p.Empty() || len(p.Errors) > 0 || tr.rec.State().OpenOperations() > 0 {
		tr.findings[unconverged] = fmt.Sprintf("%d changes, errors %v", len(p.Changes), p.Errors)
		return
	}
	tr.checkReplicasFollow()
	f := *tr.fleet
	f.t = leakCollector{tr.t, tr}
	f.checkInvariants()
}

// leakCollector turns the failures of a check into findings.
type leakCollector struct {
	testing.TB
	tr *trial
}

func (c leakCollector) Errorf(format string, args ...any) {
	if in := c.tr.findInstance(c.tr.uuid); in != nil && in.Found != nil {
		// The record follows an adopted guest to its overlays. The files below them are then their owner's.
		isBase := func(o hypervisor.DiskRename) bool { return args[len(args)-1] == any(o.From) }
		if slices.ContainsFunc(c.tr.overlays, isBase) {
			return
		}
	}
	c.tr.findings[leak] += fmt.Sprintf(format+"; ", args...)
}

// reportFindings fails a trial that has findings, and logs its course.
func (tr *trial) reportFindings() {
	for _, f := range slices.Sorted(maps.Keys(tr.findings)) {
		tr.t.Errorf("%s: %s", f, tr.findings[f])
	}
	var course []string
	for _, op := range tr.rec.State().Operations.All() {
		course = append(course, fmt.Sprintf("%s %s %s %s", op.Action, op.Instance, op.To, op.Phase))
	}
	if tr.t.Log("course:", strings.Join(course, ", ")); tr.t.Failed() {
		tr.t.Log("record:\n" + tr.dump())
	}
}
