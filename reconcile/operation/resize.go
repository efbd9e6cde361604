package operation

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// resizeSteps give a guest another size on its host, switched off for it. When that fails it runs again with the size
// that it had; only disks that were grown stay so.
func resizeSteps() []Step {
	return []Step{
		look(),
		{Name: "was-on", Does: "Commit that the guest ran, when it did, so that it runs again whatever happens.",
			Is: mayEnd, Do: nothing, Undo: runAgain},
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: endedOnce,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: endedOnce,
			Do: cutHere, Committed: true},
		{Name: "grow", Does: "Grow disks, having committed that; make those that are new.", Is: resizedOnce,
			Do: growDisks, Undo: dropNewDisks},
		{Name: "define", Does: "Define it with its new size, and commit that.", Is: resizedOnce, Do: defineResized,
			Undo: define, Committed: true},
		{Name: "start", Does: "Verify leadership, then start by UUID, when it ran before.", Is: runsAgain, Do: start,
			Undo: endResized},
		{Name: "verify", Does: "Read back that it runs.", Is: runsAgain, Do: verifyRuns},
		healthyStep(),
	}
}

// mayEnd is notRunning for a guest that somebody was told would be interrupted.
func mayEnd(ctx context.Context, j *Job) (bool, error) {
	if off, err := isOff(ctx, j); err != nil || off || j.op.Block != "" || j.did("was-on") {
		if err != nil {
			return false, err
		}
		return notRunning(ctx, j)
	}
	return false, fmt.Errorf("%w: %s was off when this was planned, and runs now", ErrInvalid, j.inst.Address)
}

func resizedOnce(_ context.Context, j *Job) (bool, error) { return j.did("define"), nil }

// runsAgain reports that nothing needs to be started: it runs, or was off before.
func runsAgain(ctx context.Context, j *Job) (bool, error) {
	if !j.did("was-on") {
		return true, nil
	}
	return is(hypervisor.PowerRunning)(ctx, j)
}

// endResized shuts a guest down that may have come up with the new size, if that is what it has.
func endResized(ctx context.Context, j *Job) error {
	if !j.did("define") {
		return nil
	}
	if err := j.shutdown(ctx); err != nil {
		return err
	}
	return j.cut(ctx, j.inst.Host, j.inst.Generation)
}

func growDisks(ctx context.Context, j *Job) error {
	if j.lacksDisks() && len(j.tries()) == 0 {
		if err := j.newTry(ctx); err != nil {
			return err
		}
	}
	for _, d := range j.resized().Disks {
		if d.Role == string(hypervisor.DiskConfig) || d.IsVolume() {
			continue
		}
		if err := j.growDisk(ctx, d); err != nil {
			return fmt.Errorf("disk %s: %w", path.Base(d.Path), err)
		}
	}
	return nil
}

// growDisk makes a disk as large as it shall be. One that is not there before is made.
func (j *Job) growDisk(ctx context.Context, d state.Disk) error {
	name := path.Base(d.Path)
	if !slices.ContainsFunc(j.inst.Disks, func(had state.Disk) bool { return had.Path == d.Path }) {
		return j.ensureVolume(ctx, j.inst.Host, hypervisor.VolumeSpec{Name: name, Format: d.Format, Bytes: d.Bytes})
	}
	h, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	v, err := h.GetVolume(ctx, j.pool(), name)
	if err != nil || v.Bytes > d.Bytes-mib { // sizes are recorded in whole MiB
		return err
	}
	if !j.did(state.StepGrow) {
		if err := j.record(ctx, state.StepGrow); err != nil {
			return err
		}
	}
	if j.op.Kind == state.Hot {
		if off, err := isOff(ctx, j); err != nil || !off {
			return errors.Join(err, h.ResizeDisk(ctx, j.inst.UUID, d.Path, d.Bytes))
		}
	}
	return h.ResizeVolume(ctx, j.pool(), name, d.Bytes)
}

// resized returns the instance's record with its new size.
func (j *Job) resized() *state.Instance {
	r := *j.inst
	r.Size, r.Spare, r.Flavor, r.Kept, r.Reverted = j.op.Size, j.op.Spare, j.op.Flavor, j.kept(), nil
	r.Disks = slices.Clone(r.Disks)
	for _, want := range j.sizes() {
		at := slices.IndexFunc(r.Disks, func(d state.Disk) bool { return d.Role == string(want.role) })
		switch {
		case at >= 0 && want.mib*mib-r.Disks[at].Bytes >= mib:
			r.Disks[at].Bytes = want.mib * mib
		case at < 0 && want.mib > 0 && len(j.tries()) > 0:
			r.Disks = slices.Insert(r.Disks, beforeConfig(r.Disks), j.addedDisk(want.role, want.mib*mib))
		}
	}
	return &r
}

type diskSize struct {
	role hypervisor.DiskRole
	mib  int64
}

func (j *Job) sizes() []diskSize {
	s := j.op.Size
	return []diskSize{
		{hypervisor.DiskRoot, s.DiskMiB}, {hypervisor.DiskEphemeral, s.EphemeralMiB}, {hypervisor.DiskSwap, s.SwapMiB},
	}
}

// lacksDisks reports whether the new size has disks that the old one had not.
func (j *Job) lacksDisks() bool {
	return slices.ContainsFunc(j.sizes(), func(want diskSize) bool {
		return want.mib > 0 && len(j.disks(want.role)) == 0
	})
}

// addedDisk is the record of a disk that a resize adds, under a name that no file had before.
func (j *Job) addedDisk(role hypervisor.DiskRole, bytes int64) state.Disk {
	tokens := j.tries()
	name := disk.MovedName(j.inst.UUID, role, j.inst.Generation, tokens[len(tokens)-1], "qcow2")
	return state.Disk{Role: string(role), Path: path.Join(j.inst.Pool.Path, name), Format: "qcow2", Bytes: bytes}
}

// beforeConfig is where a disk is added: the others keep their places.
func beforeConfig(disks []state.Disk) int {
	if at := slices.IndexFunc(disks, func(d state.Disk) bool {
		return d.Role == string(hypervisor.DiskConfig)
	}); at >= 0 {
		return at
	}
	return len(disks)
}

// dropNewDisks deletes the disks that were made: the guest has never run with them, or is undone.
func dropNewDisks(ctx context.Context, j *Job) error {
	for _, d := range j.resized().Disks {
		if slices.ContainsFunc(j.inst.Disks, func(had state.Disk) bool { return had.Path == d.Path }) {
			continue
		}
		if err := j.dropVolume(ctx, j.inst.Host, path.Base(d.Path)); err != nil {
			return err
		}
	}
	return nil
}

func defineResized(ctx context.Context, j *Job) error {
	after := *j
	after.inst = j.resized()
	return define(ctx, &after)
}
