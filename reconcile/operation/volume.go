package operation

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// createVolumeSteps make a volume. Nothing undoes it: a file of that name which is there already may hold what a lost
// record has forgotten. What is left of a try that failed is empty, and no other file is ever called so.
func createVolumeSteps() []Step {
	return []Step{
		{Name: "make", Does: "Make the file in its pool; one that is there is kept as it is.", Do: makeVolume},
		{Name: "label", Does: "Write beside it what it is, for when the record is lost.", Do: labelVolume},
	}
}

// undeleteVolumeSteps take a volume back that is in the trash. It stays there until all is done.
func undeleteVolumeSteps() []Step {
	return []Step{
		{Name: "file", Does: "Check that its file is there.", Is: volumeThere, Do: volumeMissing},
		{Name: "label", Does: "Write beside it what it is, for when the record is lost.", Do: labelVolume},
	}
}

// deleteVolumeSteps only look: the record puts the file into the trash, and housekeeping deletes it.
func deleteVolumeSteps() []Step {
	return []Step{{Name: "unused", Does: "Read back that no domain there has it.", Do: volumeUnused}}
}

func growVolumeSteps() []Step {
	return []Step{
		{Name: "grow", Does: "Grow the file, through the guest's hypervisor when it runs; " +
			"the stamp of its domain gets the request's id.", Is: hasGrown, Do: growVolume},
	}
}

// attachSteps give a volume to an instance, at once when it runs. The definition changes last, so that a refusal leaves
// everything as it was.
func attachSteps() []Step {
	return []Step{
		look(),
		{Name: "plug", Does: "Plug it into a running guest.", Is: isPlugged, Do: plugVolume, Undo: unplugVolume},
		{Name: "define", Does: "Replace the definition by one that has it.", Is: hasGeneration, Do: define},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
	}
}

func detachSteps() []Step {
	return []Step{
		look(),
		{Name: "unplug", Does: "Ask a running guest to let go of it, again until it has.", Is: isUnplugged,
			Do: unplugVolume},
		{Name: "define", Does: "Replace the definition by one without it.", Is: hasGeneration, Do: define},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
	}
}

// plugged returns the record of an instance as it is once its volume was attached or detached.
func plugged(st state.State, op state.Operation, recorded *state.Instance) (*state.Instance, error) {
	c := *recorded
	v, ok := st.Volumes.Get(string(op.Volume.Address))
	if !ok {
		return nil, fmt.Errorf("%w: %s is not in the record", ErrInvalid, op.Volume.Address)
	}
	if op.Action == state.Attach {
		c.Disks = append(slices.Clip(c.Disks), v.DiskFor(c.Disks))
	} else {
		c.Disks = slices.DeleteFunc(slices.Clone(c.Disks), func(d state.Disk) bool { return d.Volume.UUID == v.UUID })
	}
	return &c, nil
}

func portPool(p state.Pool) hypervisor.Pool { return hypervisor.Pool{Path: p.Dir(), Shared: p.Shared} }

func makeVolume(ctx context.Context, j *Job) error {
	v := j.op.Volume
	h, err := j.storageIn(ctx, j.op.To, portPool(v.Pool))
	if err != nil {
		return err
	}
	_, err = disk.EnsureVolume(ctx, h, portPool(v.Pool),
		disk.Volume{Name: path.Base(v.Path), Format: v.Format, Bytes: v.Bytes})
	return err
}

func volumeThere(ctx context.Context, j *Job) (bool, error) {
	v := j.op.Volume
	return j.hasFile(ctx, j.op.To, portPool(v.Pool), state.Disk{Path: v.Path})
}

func volumeMissing(_ context.Context, j *Job) error {
	v := j.op.Volume
	return fmt.Errorf("%w: %s is missing on %s, it can't come back", ErrInvalid, v.Path, j.hostName(j.op.To))
}

func volumeUnused(ctx context.Context, j *Job) error {
	h, err := j.claimed(ctx, j.op.From)
	if err != nil {
		return err
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		if slices.Contains(d.Disks, j.op.Volume.Path) {
			return fmt.Errorf("%w: domain %s on %s has it", ErrForeign, d.Name, j.hostName(j.op.From))
		}
	}
	return nil
}

func hasGrown(ctx context.Context, j *Job) (bool, error) {
	v := j.op.Volume
	h, err := j.storageIn(ctx, j.volumeHost(), portPool(v.Pool))
	if err != nil {
		return false, err
	}
	got, err := h.GetVolume(ctx, portPool(v.Pool), path.Base(v.Path))
	return err == nil && got.Bytes >= v.Bytes, err
}

// volumeHost is where the volume can be reached: with the instance that has it, wherever that is by now.
func (j *Job) volumeHost() spec.Address {
	if j.inst != nil {
		return j.inst.Host
	}
	return j.op.From
}

func growVolume(ctx context.Context, j *Job) error {
	v := j.op.Volume
	h, err := j.storageIn(ctx, j.volumeHost(), portPool(v.Pool))
	if err != nil {
		return err
	}
	if j.inst != nil {
		d, err := j.here(ctx)
		if err != nil {
			return err
		}
		if err := j.note(ctx, d); err != nil {
			return err
		}
		if d.Power.Active() {
			return h.ResizeDisk(ctx, j.inst.UUID, v.Path, v.Bytes)
		}
	}
	return h.ResizeVolume(ctx, portPool(v.Pool), path.Base(v.Path), v.Bytes)
}

// hasVolume reports whether the domain runs, and whether it has the volume.
func (j *Job) hasVolume(ctx context.Context) (runs, has bool, err error) {
	d, err := j.here(ctx)
	if err != nil {
		return false, false, err
	}
	return d.Power.Active(), slices.Contains(d.Disks, j.op.Volume.Path), nil
}

func isPlugged(ctx context.Context, j *Job) (bool, error) {
	runs, has, err := j.hasVolume(ctx)
	return err == nil && (!runs || has), err
}

func isUnplugged(ctx context.Context, j *Job) (bool, error) {
	runs, has, err := j.hasVolume(ctx)
	return err == nil && !(runs && has), err
}

func plugVolume(ctx context.Context, j *Job) error {
	disks := disksOf(j.inst)
	i := slices.IndexFunc(disks, func(d hypervisor.Disk) bool { return d.Path == j.op.Volume.Path })
	if i < 0 {
		return fmt.Errorf("%w: %s has no path", ErrInvalid, j.op.Volume.Address)
	}
	h, err := j.storageIn(ctx, j.inst.Host, portPool(j.op.Volume.Pool))
	if err != nil {
		return err
	}
	err = h.AttachDisk(ctx, j.inst.UUID, disks[i])
	if errors.Is(err, hypervisor.ErrExists) || errors.Is(err, hypervisor.ErrState) {
		return nil
	}
	return err
}

// unplugVolume asks until the guest has let go. One that doesn't may still write to the disk, so nothing else follows.
func unplugVolume(ctx context.Context, j *Job) error {
	began := time.Now()
	deadline := began.Add(max(j.inst.ShutdownTimeout, j.times.Off))
	var asked time.Time
	for {
		if gone, err := isUnplugged(ctx, j); err != nil || gone {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the guest doesn't let go of %s: is it mounted or still booting? It keeps it",
				j.op.Volume.Address)
		}
		if time.Since(asked) >= j.times.Resend {
			err := j.act(ctx, j.inst.Host, func(h hypervisor.Host) error {
				return h.DetachDisk(ctx, j.inst.UUID, j.op.Volume.Path)
			})
			if err != nil && !errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, hypervisor.ErrRefused) {
				return err // a refusal is also what it says while it is being asked already
			}
			asked = time.Now()
		}
		if err := j.wait(ctx, j.soon(began)); err != nil {
			return err
		}
	}
}
