package volume

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Undelete restores a deleted volume, or all those of a block that are in the trash. The next apply attaches them.
func (l *Ledger) Undelete(asked spec.Address) {
	restored, existing := 0, 0
	for i := range l.given.Spec.Volumes {
		a := l.given.Spec.Volumes[i].Address
		switch v := l.entries[a]; {
		case a != asked && a.Block() != asked:
		case v.undeleted:
			restored++
		case v.have != nil:
			existing++
		case l.trashOf(v) == nil && a != asked: // A command for a whole block skips elements that are not in the trash.
		default:
			restored++
			l.undelete(v)
		}
	}
	switch last := l.newestTrash(asked); {
	case restored > 0:
	case last != nil && !l.exists(last.Instance):
		l.reportMissingBlock(asked, last)
	case existing > 0:
		l.reportExists(asked)
	default:
		guard.ReportNotInTrash(l.given, l.draft, asked)
	}
}

// Return restores the volumes whose blocks are back after a removal. One that can't come back now is left alone.
func (l *Ledger) Return() {
	if !l.given.MayReturn() || l.given.State.Trash.Len() == 0 {
		return
	}
	for i := range l.given.Spec.Volumes {
		v := l.entries[l.given.Spec.Volumes[i].Address]
		last := l.given.Missed(v.want.Address)
		if v.have != nil || last == nil || last.Volume == nil || l.holds.Has(v.want.Address) ||
			l.isAnother(v.want, last) {
			continue
		}
		if l.undelete(v); v.undeleted {
			guard.WarnReturned(l.draft, v.want.Address, v.want.Source)
			continue
		}
		v.have, v.busy = nil, true
		guard.ReportNoReturn(l.draft, last, v.want.Source)
	}
}

// isAnother reports whether a block describes another volume than the one that had its address: a smaller one, or one
// with another name or source.
func (l *Ledger) isAnother(want *spec.Volume, trash *state.Trash) bool {
	old := l.given.SpecBefore(trash).Volumes[want.Address]
	if old != nil && want.HasFile() && describeSource(old) == "" { // The line may have been removed after the import.
		old = new(*old)
		old.SetFile(want.File())
		old.Disk = want.Disk
	}
	return int64(want.Size)<<20 < trash.Volume.Bytes || old != nil &&
		(want.Name != old.Name || describeSource(want) != "" && describeSource(want) != describeSource(old))
}

// IsMadeAnew reports whether the plan would create a volume, as opposed to using an existing or undeleted one.
func (l *Ledger) IsMadeAnew(volume spec.Address) bool {
	v := l.entries[volume]
	return v != nil && v.have == nil && !v.busy
}

// UndeleteAttached restores the volumes that were deleted together with an instance that is being undeleted.
func (l *Ledger) UndeleteAttached(in *spec.Instance) {
	for _, at := range in.Attach {
		if v := l.entries[at.Volume]; v != nil && v.want != nil && v.have == nil && l.trashOf(v) != nil {
			l.undelete(v)
		}
	}
}

// CheckBootVolumeLeft reports whether the boot volume of an instance that is undeleted, if it has one, still exists.
func (l *Ledger) CheckBootVolumeLeft(in *spec.Instance) bool {
	if boot := in.BootVolume(); boot != "" && !l.exists(boot) {
		guard.ReportNotInTrash(l.given, l.draft, boot)
		return false
	}
	return true
}

func (l *Ledger) undelete(v *entry) {
	a, last := v.want.Address, l.trashOf(v)
	if last == nil {
		guard.ReportNotInTrash(l.given, l.draft, a)
		return
	}
	if guard.RefuseDoubted(l.draft, last, v.want.Source) {
		return
	}
	v.have = last.Volume
	if l.refuseImpossibleEdit(v) {
		return
	}
	mib := last.Volume.MiB()
	h := l.hosts.Get(last.Host)
	if last.Pool.Shared {
		h = l.firstHostWithRoom(last.Pool, mib, fromTrash)
	}
	if h == nil || h.IsOutOfReach() || !l.hasRoom(h, last.Pool, mib, fromTrash) {
		l.draft.Fail(plan.Message{Code: plan.CodeVolume, Address: a, Source: v.want.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted now: no host can be reached that has %d MiB left for it "+
				"in pool %s", a, mib, last.Pool.Dir()),
			Detail: []string{
				fmt.Sprintf("Its file is on %s, and is kept until %s.",
					l.given.HostName(last.Host), phrase.Time(last.Expires)),
			}})
		return
	}
	guard.WarnAboutClones(l.given, l.hosts, l.draft, last, v.want.Source)
	back := *last.Volume
	back.Address, back.Host, back.TrashRetention = a, h.Address(), v.want.TrashRetention
	v.have, v.undeleted = &back, true
	reason := draft.AskReason(&plan.Ask{Action: plan.AskUndelete})
	if l.given.MayReturn() {
		reason = guard.ReturnReason(v.want.Source)
	}
	l.addJob(v, state.Operation{Action: state.CreateVolume, Kind: state.Undelete, To: h.Address(), Volume: v.have,
		Reason: reason}, plan.ActCreateVolume,
		fmt.Sprintf("%s in %s, with what it held when it was deleted %s",
			phrase.Size(mib), last.Pool.Dir(), phrase.Time(last.At)))
	l.future.Hold(h.Ordinal, last.Pool, mib)
}

func (l *Ledger) exists(volume spec.Address) bool {
	v := l.entries[volume]
	return v != nil && v.want != nil && v.have != nil
}

// trashOf returns the trash entry of a volume, or nil.
func (l *Ledger) trashOf(v *entry) *state.Trash {
	if last := l.given.LastLife(v.want.Address); last != nil && last.Volume != nil {
		return last
	}
	return nil
}

// newestTrash returns the newest volume in the trash that had an address or belonged to that block, or nil.
func (l *Ledger) newestTrash(asked spec.Address) (last *state.Trash) {
	for _, t := range l.given.State.Trash.All() {
		if t.Volume != nil && (t.Instance == asked || t.Instance.Block() == asked) && !t.Over(l.given.Now) &&
			(last == nil || input.TrashedLater(t, last)) {
			last = t
		}
	}
	return last
}

// reportExists refuses to undelete a volume that exists, and explains how to recover a deleted predecessor.
func (l *Ledger) reportExists(a spec.Address) {
	m := plan.Message{
		Code: plan.CodeNotInTrash, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s can't be undeleted: it is there", a),
	}
	if last := l.newestTrash(a); last != nil {
		m.Detail = []string{
			fmt.Sprintf("The trash has one that was deleted %s, until %s. To have that back, "+
				"give this one another name with a", phrase.Time(last.At), phrase.Time(last.Expires)),
			"moved block and apply. Then take the moved block out, write the block of the old one again, " +
				"and undelete it before you apply.",
		}
	}
	l.draft.Fail(m)
}

// reportMissingBlock shows the block that a volume needs before it can be undeleted. Without it, the next apply would
// delete the volume again.
func (l *Ledger) reportMissingBlock(a spec.Address, last *state.Trash) {
	m := plan.Message{Code: plan.CodeNotInSpec, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s is not in the spec: the next apply would delete it again", a),
		Detail: []string{
			fmt.Sprintf("Its file is kept until %s. Put its block back, then undelete it before you apply:",
				phrase.Time(last.Expires)),
		}}
	if of := last.Instance; of.Block() != of {
		m.Detail[0] = fmt.Sprintf(
			"The trash has %s until %s. Let %s have it again (count or for_each), then undelete it before you apply.",
			of, phrase.Time(last.Expires), of.Block())
		m.Detail = append(m.Detail, guard.RelistAdvice(of)...)
		l.draft.Fail(m)
		return
	}
	m.Detail = append(m.Detail, draftBlock(l.given, last)...)
	l.draft.Fail(m)
}

// draftBlock returns the lines of a block for a volume in the trash.
func draftBlock(given *input.Given, last *state.Trash) []string {
	lines := []string{
		fmt.Sprintf("  volume %q {", strings.TrimPrefix(string(last.Instance.Relative()), "volume.")),
		fmt.Sprintf("    size = \"%dMiB\"", last.Volume.MiB()),
	}
	if p := given.PoolAddress(last.Pool); p != "" {
		lines = append(lines, "    pool = "+string(p))
	}
	return append(lines, "  }")
}

// DraftAttachments returns the lines of the attach blocks of a terminated instance, and of the volume blocks that these
// need. It leaves out the volumes that are gone, or that another instance has by now.
func DraftAttachments(given *input.Given, trash *state.Trash) (attach, volumes []string) {
	boot := "volume.NAME # write the volume that has its system"
	for _, at := range lastAttachments(given, trash) {
		have, exists := given.State.Volumes.Get(string(at.Volume))
		switch last := given.LastLife(at.Volume); {
		case exists && have.Instance != "", !exists && (last == nil || last.Volume == nil):
			continue
		case given.Index.Volumes[at.Volume] != nil:
		case !exists && at.Volume.Block() == at.Volume:
			// The plan sees only the blocks that the command targets.
			volumes = slices.Concat(volumes, []string{"  # unless you have put it back already:"},
				draftBlock(given, last))
		default:
			volumes = append(volumes, fmt.Sprintf("  # Put %s back too.", at.Volume))
		}
		name := at.Volume.Local()
		if at.Volume.Module() == trash.Instance.Module() {
			name = name.Relative()
		}
		if at.Boot {
			boot = string(name)
		} else if at.ReadOnly {
			attach = append(attach, "    attach {", "      volume    = "+string(name), "      read_only = true")
			if at.DiskBus != "" {
				attach = append(attach, fmt.Sprintf("      disk_bus  = %q", at.DiskBus))
			}
			attach = append(attach, "    }")
		} else if at.DiskBus != "" {
			attach = append(attach, "    attach {", "      volume   = "+string(name),
				fmt.Sprintf("      disk_bus = %q", at.DiskBus), "    }")
		} else {
			attach = append(attach, fmt.Sprintf("    attach { volume = %s }", name))
		}
	}
	if trash.Was.IsVolumeBacked() {
		attach = append([]string{"    attach {", "      volume = " + boot, "      boot   = true", "    }"}, attach...)
	}
	return attach, volumes
}

// lastAttachments reads an instance's attach blocks from the last revisions before its termination, if those are still
// kept. The trash doesn't record them.
func lastAttachments(given *input.Given, trash *state.Trash) []spec.Attach {
	if old := given.SpecBefore(trash).Instances[trash.Instance]; old != nil {
		return old.Attach
	}
	return nil
}
