package survey

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// PutBackFiles deals with the guests that couldn't start, because somebody has deleted a file of theirs. What novaplan
// can make again is put back before the guest's other jobs. Without any other file, a running guest is not stopped.
// It must follow the phases that add jobs for instances.
func PutBackFiles(given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft) {
	for _, h := range hosts.All {
		if !h.Reachable || observed.IsShutOut(given.State, h.Address()) ||
			len(h.Observed.Absent) == 0 && !given.Observed.HasAlterations(h.Observed) {
			continue
		}
		for _, in := range given.InstancesOn(h.Address()) {
			if len(given.Observed.GoneFiles(h.Observed, in)) == 0 || holds.Has(in.Address) {
				continue
			}
			want := given.Index.Instances[in.Address]
			inst := &fleet.Instance{Have: in, Want: want, Host: h, Domain: findDomain(h, in)}
			if m := (mender{given, out, inst}); m.isSettled() {
				m.decide()
			}
		}
	}
}

// RefuseLosingFiles adds an error and returns true if a guest runs on a deleted file with data, for a stop that can't
// wait until anything is put back.
func RefuseLosingFiles(given *input.Given, out *draft.Draft, inst *fleet.Instance) bool {
	m := mender{given, out, inst}
	if !inst.Domain.Power.Active() {
		return false
	}
	_, loss := m.checkDisks()
	for _, d := range inst.Have.Disks {
		if base := given.Observed.LostBase(inst.Host.Observed, d); loss == nil && base != "" {
			loss = m.describeLoss(base, "`novaplan apply` puts that file back.",
				AdviseWithoutBase(given.State, inst.Have, d, true))
		}
	}
	if loss != nil {
		out.Fail(*loss)
	}
	return loss != nil
}

// mender decides about one instance that lacks files.
type mender struct {
	given *input.Given
	out   *draft.Draft
	inst  *fleet.Instance
}

func (m mender) hasJob(is func(*draft.Job) bool) bool {
	return slices.ContainsFunc(m.out.JobsOf(m.inst.Address()), is)
}

// isSettled reports whether the guest is at rest.
func (m mender) isSettled() bool {
	in, d := m.inst.Have, m.inst.Domain
	return m.inst.Want != nil && in.Phase == state.Active && d != nil && d.Cluster != "" && !d.Migrating && !d.Held &&
		!slices.ContainsFunc(m.out.Freeze, func(f state.Freeze) bool { return f.Instance == in.Address }) &&
		!m.hasJob(func(j *draft.Job) bool { return j.Approved })
}

func replacesDisks(j *draft.Job) bool {
	return j.Op.Action == state.RebuildOrRestore || j.Op.Action == state.Revert || isUnrescue(j)
}

func isUnrescue(j *draft.Job) bool { return j.Op.Action == state.Unrescue }

// isSurveyed reports whether the plan is to show all that is wrong with the instance, and not only to act on it.
func (m mender) isSurveyed() bool {
	a := m.inst.Address()
	return len(m.given.Options.Asks) == 0 && !m.given.Options.IsMaintenance() && m.given.Owns(a) && m.given.Chooses(a)
}

// checkDisks returns the files that are gone and can be made again, or else the message about another that is gone.
func (m mender) checkDisks() (remade []string, loss *plan.Message) {
	seen, isActive := m.inst.Host.Observed, m.inst.Domain.Power.Active()
	for _, d := range m.inst.Have.Disks {
		isBlank := (d.Role == "config" || d.Role == "swap") && m.inst.Have.PoolOf(d).Traits().Files
		switch base := m.given.Observed.LostBase(seen, d); {
		case d.Role == state.DiskRescue && m.hasJob(isUnrescue):
		case base != "" && (d.Found || !strings.HasPrefix(path.Base(base), "np-image-")):
			return nil, m.describeLoss(base, "Put that file back from wherever you have it.",
				AdviseWithoutBase(m.given.State, m.inst.Have, d, isActive))
		case base != "":
			remade = append(remade, base)
		case !seen.IsDeleted(d), d.IsVolume() && !m.inst.Want.Attaches(d.Volume.Address):
		case isBlank && m.hasJob(replacesDisks):
		case isBlank:
			remade = append(remade, d.Path)
		case isActive:
			return nil, m.describeUnlinked(d)
		default: // Locate has reported that its data is lost.
			return nil, nil
		}
	}
	return remade, nil
}

func (m mender) decide() {
	if m.hasJob(replacesDisks) && !m.inst.Domain.Power.Active() { // That is the way out, and nothing more can be lost.
		return
	}
	remade, loss := m.checkDisks()
	if loss != nil {
		m.report(*loss)
	}
	if len(remade) > 0 && m.shouldPutBack() {
		j := m.out.Act(m.inst, state.PutBack, plan.ActUpdate, state.Reason{
			Code: plan.ReasonFoundNoFile, Message: "it couldn't start without " + phrase.List(remade, 4),
		})
		j.Change.Details = []string{"put back " + phrase.List(remade, 4) + "; no interruption"}
	}
}

// shouldPutBack reports whether the files are to be put back now. A copy of a running guest never waits for that, since
// it may be the only way to save the guest. An automatic start puts an image back by itself.
func (m mender) shouldPutBack() bool {
	isActive := m.inst.Domain.Power.Active()
	if m.hasJob(func(j *draft.Job) bool {
		switch j.Op.Action {
		case state.StartUp:
			return !isActive && !m.given.Options.Unasked
		case state.SnapshotOrBackup: // It would read whatever lies under the image's name.
			return !isActive
		case state.Migrate, state.MoveDisks, state.Resize:
			return true
		}
		return endsGuest(j)
	}) {
		return true
	}
	return m.isSurveyed() && !m.given.Leaves(plan.ReasonFoundNoFile) &&
		!(isActive && m.hasJob(func(j *draft.Job) bool { return j.Op.Action == state.SnapshotOrBackup }))
}

// endsGuest reports whether a job ends the guest's process, which alone keeps a deleted file alive.
func endsGuest(j *draft.Job) bool {
	return j.Change != nil && j.Change.Interrupts && j.Op.Variant().Guest != state.GuestPaused
}

// describeUnlinked describes a running guest whose data is in a deleted file.
func (m mender) describeUnlinked(d state.Disk) *plan.Message {
	virsh, name := virshOn(m.given.State, m.inst.Have.Host), advise.Quote(m.inst.Domain.Name)
	return m.describeLoss(d.Path,
		fmt.Sprintf("To save its data: %s blockcopy %s %s %s --wait --finish --transient-job", virsh, name,
			advise.Quote(d.Path), advise.Quote(d.Path+".saved")),
		fmt.Sprintf("Then, or to give the data up: %s destroy %s. Rename the copy to the lost file.", virsh, name),
		"You need access to the host for that. Afterwards, repeat any command that was refused.")
}

// describeLoss says that a file is gone which the plan doesn't put back.
func (m mender) describeLoss(file string, advice ...string) *plan.Message {
	format := "%s can't start: %s is gone from %s"
	if m.inst.Domain.Power.Active() {
		format = "%s must not be stopped: it runs on %s, which is gone from %s"
	}
	return &plan.Message{Code: plan.CodeFileGone, Address: m.inst.Address(), Source: m.inst.Source(), Detail: advice,
		Summary: fmt.Sprintf(format, m.inst.Address(), file, m.inst.Host.Name())}
}

// report adds the message about a loss, which blocks a plan that would stop the guest.
func (m mender) report(loss plan.Message) {
	loss.Blocks = m.inst.Domain.Power.Active() && m.hasJob(endsGuest)
	if loss.Blocks {
		m.out.Fail(loss)
	} else if m.isSurveyed() || m.hasJob((*draft.Job).ChangesPower) {
		m.out.WarnUnreached(loss)
	}
}

// AdviseWithoutBase returns the sentences that lead out if the backing file of an instance's disk is gone for good.
func AdviseWithoutBase(st state.State, in *state.Instance, d state.Disk, isActive bool) string {
	inst := &fleet.Instance{Have: in}
	if st.Desired != nil {
		inst.Want = st.Desired.Index.Instances[in.Address]
	}
	switch {
	case isActive:
		return fmt.Sprintf("Or, while the guest runs, copy the file into its disk: %s blockpull %s %s --wait",
			virshOn(st, in.Host), advise.Quote(in.Domain), advise.Quote(d.Path))
	case d.Role == state.DiskRescue:
		return `Or end its rescue with state = "running".`
	case len(st.BackupsOf(in.UUID)) > 0:
		return guard.Advise(inst, plan.Ask{Action: plan.AskRestore},
			"Or "+advise.Command("restore %s", in.Address)+" brings back its backup.")
	case in.Found != nil:
		return "It has no backup."
	}
	return guard.Advise(inst, plan.Ask{Action: plan.AskRebuild},
		"Or "+advise.Command("rebuild %s", in.Address)+" builds it anew, without its data: there is no backup.")
}

// virshOn returns the beginning of a command for a host.
func virshOn(st state.State, host spec.Address) string {
	if h := st.Desired.Index.Hosts[host]; h != nil {
		return "virsh -c " + advise.Quote(h.URI)
	}
	return "virsh"
}
