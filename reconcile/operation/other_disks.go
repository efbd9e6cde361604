package operation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Other tools change a domain's disks at any time, above all by external snapshots. The recorded file is then
// yesterday's. Two guards keep operations from treating it as the disk: every step that reads the domain checks it
// (Runner.watchesDisks), and so does every definition (Runner.checkDefinable).

// errOtherDisks means that a guest has other disks than the record.
var errOtherDisks = fmt.Errorf("%w: the guest has other disks than recorded", ErrInvalid)

// reliesOnRecordedDisks reports whether the steps that are still to come take the recorded files for the guest's disks.
// Once the domain is defined as the operation wants it, an overlay on its disks is left to the next plan.
func (r *Runner) reliesOnRecordedDisks(seq Sequence) bool {
	if slices.Contains([]state.Action{state.Create, state.Adopt, state.Forget, state.Pause}, r.op.Action) {
		return false
	}
	isDefined := r.op.Action != state.Migrate && (r.begun["define"] || r.isCommitted("define"))
	return !isDefined && !r.isPastFinalStep(seq.Steps)
}

// checkDisksInUse fails if a domain on the instance's recorded host has other disks than the record and this operation
// give it.
func (r *Runner) checkDisksInUse(address spec.Address, d *hypervisor.Domain) error {
	in, ok := r.env.Record.State().Instances.Get(string(r.op.Instance))
	if !ok || in.Host != address || d.Next == nil && in.HasDisks(d.Disks) {
		return nil
	}
	use := state.DisksInUse{Defined: d.Disks}
	if d.Power.Active() {
		use.Live = d.Disks
	}
	if d.Next != nil {
		use.Defined = d.Next.Disks
	}
	others := in.OtherDisks(use)
	if len(others) == 0 && in.Found != nil && r.watchesDisks && slices.Contains(takeDisksAsRecorded, r.op.Action) {
		others = in.OtherDisks(state.DisksInUse{Live: d.Disks}) // The record follows it only between operations.
	}
	for _, o := range others {
		isOurs := in.IsOwnFile(o.Used) || slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool {
			return d.Path == o.Used
		})
		if !isOurs && (o.Used != "" || len(others) == 1) {
			return fmt.Errorf("%w: domain %s on %s %s; `novaplan plan` shows how to go on",
				errOtherDisks, d.Name, r.hostName(address), o)
		}
	}
	return nil
}

// takeDisksAsRecorded are the actions that copy, grow or trash an adopted guest's own disks, and give it no others on
// its host.
var takeDisksAsRecorded = []state.Action{state.Migrate, state.Terminate, state.TakeSnapshot, state.Resize}

// checkDefinable fails if defining inst, on any host, would take the guest off the files that it has been writing to.
func (r *Runner) checkDefinable(ctx context.Context, inst *state.Instance) error {
	in, ok := r.env.Record.State().Instances.Get(string(r.op.Instance))
	if !ok || r.op.Action == state.Create || mutant.RollBackSnapshot {
		return nil
	}
	d, err := r.findDomain(ctx, in.Host, max(in.Generation, inst.Generation))
	switch {
	case d != nil:
		return r.checkDisksInUse(in.Host, d)
	case r.op.Kind.FromDead() && (err == nil || isSilent(err)), r.op.Action == state.RestoreDomain && err == nil:
		return r.checkNoOverlay(ctx, in, inst)
	}
	return err
}

// checkNoFormerDisk fails if the guest would boot from a file that it has given up. A definition that takes effect late
// brings such a file back.
func (r *Runner) checkNoFormerDisk(ctx context.Context) error {
	st := r.env.Record.State()
	if r.inst.Generation == 1 || st.Trash.Len() == 0 {
		return nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, r.inst.UUID)
	if err != nil || d.Power != hypervisor.PowerOff {
		return err
	}
	recorded, err := r.recordedInstance() // An undo starts it on these disks, not on those of the working copy.
	for _, file := range d.Disks {
		disks := []state.Disk{{Path: file}}
		if err == nil && st.FormerDisk(r.inst, disks) != "" && st.FormerDisk(recorded, disks) != "" {
			return fmt.Errorf("%w: domain %s names %s, which was replaced and is in the trash; plan again",
				ErrInvalid, d.Name, file)
		}
	}
	return err
}

// checkNoOverlay fails if a file in its pool stands on a disk that inst keeps from the recorded instance. Without the
// guest's domain, that is the only trace of an external snapshot.
func (r *Runner) checkNoOverlay(ctx context.Context, recorded, inst *state.Instance) error {
	listed := map[hypervisor.Pool][]hypervisor.Volume{}
	for _, d := range inst.Disks {
		if d.Borrowed || d.Role == string(hypervisor.DiskConfig) ||
			!slices.ContainsFunc(recorded.Disks, func(had state.Disk) bool { return had.Path == d.Path }) {
			continue
		}
		pool := hypervisorPool(inst.PoolOf(d))
		if _, known := listed[pool]; !known {
			h, err := r.storageHostFor(ctx, inst.Host, pool)
			if err == nil {
				listed[pool], err = h.ListVolumes(ctx, pool)
			}
			if err != nil {
				return err
			}
		}
		volumes, err := r.withoutOutdatedOverlays(ctx, inst.Host, listed[pool], d.Path)
		if err != nil {
			return err
		}
		if top := topOverlay(volumes, d.Path); top != d.Path {
			return fmt.Errorf("%w: %s stands on its disk %s, as after an external snapshot. If the guest last ran on "+
				"it, merge it on %s with `qemu-img commit -b %[3]s %[2]s`. Then delete that overlay, and apply again",
				errOtherDisks, top, d.Path, r.hostName(inst.Host))
		}
	}
	return nil
}

// withoutOutdatedOverlays omits the overlays of a file that were last written before it. A merged snapshot leaves such
// an overlay, and merging it again would write old blocks over new ones.
func (r *Runner) withoutOutdatedOverlays(
	ctx context.Context, host spec.Address, volumes []hypervisor.Volume, file string,
) ([]hypervisor.Volume, error) {
	paths := []string{file}
	for _, v := range volumes {
		if v.BackingPath != "" && path.Clean(v.BackingPath) == path.Clean(file) {
			paths = append(paths, v.Path)
		}
	}
	if len(paths) == 1 {
		return volumes, nil
	}
	infos, err := r.statFiles(ctx, host, paths...)
	return slices.DeleteFunc(slices.Clone(volumes), func(v hypervisor.Volume) bool {
		// Taking a snapshot flushes the file just after its overlay was made, so a small lead proves nothing.
		return slices.Contains(paths[1:], v.Path) && infos[v.Path].Modified+int64(time.Minute) < infos[file].Modified
	}), err
}

// topOverlay returns the end of a chain of volumes that stand on a file, or the file itself if none does.
func topOverlay(volumes []hypervisor.Volume, file string) string {
	for range volumes { // Headers can form a loop.
		at := slices.IndexFunc(volumes, func(v hypervisor.Volume) bool {
			return v.BackingPath != "" && path.Clean(v.BackingPath) == path.Clean(file)
		})
		if at < 0 {
			break
		}
		file = volumes[at].Path
	}
	return file
}
