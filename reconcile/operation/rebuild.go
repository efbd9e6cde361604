package operation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// rebuildSteps give an instance a new root disk and config drive where it is. All that can be made before is made while
// the guest still runs on the old ones. These stay whole until it runs on the new ones, so until then it can go back.
func rebuildSteps() []Step {
	return []Step{
		look(),
		{Name: "image", Does: "Bring the image into the host's pool, once. The guest runs on.", Is: replacementsMade,
			Do: imageAnew},
		{Name: "disks", Does: "Make a new root overlay and config drive, under names of their own.",
			Is: replacementsMade, Do: makeReplacements, Undo: dropReplacements, Committed: true},
		wasOn(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: endedOnce,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: endedOnce,
			Do: cutHere, Committed: true},
		{Name: "define", Does: "Define the domain with the new disks, and commit that.", Is: isDefined, Do: define,
			Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start it, when it ran before.", Is: runsAnew, Do: start},
		healthyStep(),
		{Name: "booted",
			Does: "Read back that it runs on the new disks, and commit that: the old root disk is trash now.",
			Do:   verifyAnew, Committed: true, Final: true},
		{Name: "clean", Does: "Delete the old config drive: it holds nothing of the guest's.", Do: dropConfigBefore},
	}
}

// replacementsMade: what was committed is not made again, for the guest may have booted from it.
func replacementsMade(_ context.Context, j *Job) (bool, error) { return j.did("disks"), nil }

func imageAnew(ctx context.Context, j *Job) error {
	got, err := j.bringImage(ctx, j.inst.Host, j.inst.Image)
	if err != nil {
		return err
	}
	if have := j.inst.Size.DiskMiB; have*mib < got.Bytes {
		return fmt.Errorf("%w: %s needs a root disk of %d MiB, %s has %d", ErrImage, j.inst.Image.Short(),
			(got.Bytes+mib-1)/mib, j.inst.Address, have)
	}
	j.inst.ImageDigest = got.Digest
	j.backing = hypervisor.VolumeSpec{BackingPath: got.Path, BackingFormat: got.Format}
	return nil
}

// freshDisk begins a try with a disk that stands on the image. What an earlier run began is dropped first, and its
// names are not used again.
func (j *Job) freshDisk(ctx context.Context, role hypervisor.DiskRole, size int64) (state.Disk, error) {
	if err := dropReplacements(ctx, j); err != nil {
		return state.Disk{}, err
	}
	if err := j.newTry(ctx); err != nil {
		return state.Disk{}, err
	}
	d := j.replacement(role, "qcow2", size*mib)
	v := hypervisor.VolumeSpec{Name: path.Base(d.Path), Format: d.Format, Bytes: d.Bytes,
		BackingPath: j.backing.BackingPath, BackingFormat: j.backing.BackingFormat}
	if err := j.ensureVolume(ctx, j.inst.Host, v); err != nil {
		return state.Disk{}, fmt.Errorf("disk %s: %w", v.Name, err)
	}
	return d, nil
}

func makeReplacements(ctx context.Context, j *Job) error {
	content, err := j.world.Images.ConfigDrive(ctx, j.desired, j.inst)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	root, err := j.freshDisk(ctx, hypervisor.DiskRoot, j.inst.Size.DiskMiB)
	if err != nil {
		return err
	}
	fresh := []state.Disk{root}
	if content != nil {
		drive := j.replacement(hypervisor.DiskConfig, "raw", content.Size())
		if err := j.writeVolume(ctx, drive, content); err != nil {
			return fmt.Errorf("config drive: %w", err)
		}
		fresh = append(fresh, j.drive(drive))
	}
	before, err := j.before()
	if err != nil {
		return err
	}
	j.inst.Disks = replaceDisks(before.Disks, fresh)
	return nil
}

// replaceDisks puts fresh disks in the place of those with their roles; a config drive that isn't wanted any more is
// left out.
func replaceDisks(have, fresh []state.Disk) []state.Disk {
	var disks []state.Disk
	for _, d := range have {
		i := slices.IndexFunc(fresh, func(f state.Disk) bool { return f.Role == d.Role })
		switch {
		case i >= 0:
			disks = append(disks, fresh[i])
			fresh = slices.Delete(slices.Clone(fresh), i, i+1)
		case d.Role != string(hypervisor.DiskConfig):
			disks = append(disks, d)
		}
	}
	return append(disks, fresh...)
}

// replacement returns the record of a disk that the latest try makes.
func (j *Job) replacement(role hypervisor.DiskRole, format string, bytes int64) state.Disk {
	tokens := j.tries()
	name := disk.MovedName(j.inst.UUID, role, j.inst.Generation, tokens[len(tokens)-1], format)
	return state.Disk{Role: string(role), Path: path.Join(j.inst.Pool.Path, name), Format: format, Bytes: bytes}
}

// dropReplacements deletes what the tries made. A domain that runs on it is left alone by dropVolume.
func dropReplacements(ctx context.Context, j *Job) error {
	for _, token := range j.tries() {
		names := []string{
			disk.MovedName(j.inst.UUID, hypervisor.DiskConfig, j.inst.Generation, token, "raw"),
			disk.MovedName(j.inst.UUID, hypervisor.DiskRoot, j.inst.Generation, token, "qcow2"),
		}
		if j.op.Action == state.Rescue {
			names = []string{disk.MovedName(j.inst.UUID, hypervisor.DiskRescue, j.inst.Generation, token, "qcow2")}
		}
		for _, name := range names {
			if err := j.dropVolume(ctx, j.inst.Host, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// before returns the instance as the record still has it: until the operation is done, with its old disks.
func (j *Job) before() (*state.Instance, error) {
	in, ok := j.world.Record.State().Instances.Get(string(j.op.Instance))
	if !ok {
		return nil, fmt.Errorf("%w: %s is not in the record", ErrInvalid, j.op.Instance)
	}
	return in, nil
}

// onReplacements reports whether a domain has the disks that the operation gives it: those that a try made or a resize
// kept, or no rescue disk any more.
func (j *Job) onReplacements(d *hypervisor.Domain) bool {
	switch j.op.Action {
	case state.Unrescue:
		return !j.onRescueDisk(d)
	case state.Revert:
		return slices.Contains(d.Disks, j.inst.Disks[0].Path)
	}
	return slices.ContainsFunc(d.Disks, func(file string) bool {
		return slices.ContainsFunc(j.tries(), func(token string) bool {
			return strings.Contains(path.Base(file), "-"+token+".")
		})
	})
}

// defineAsBefore gives the domain its old disks back. A guest that runs on the new ones is cut off: it is to be undone.
func defineAsBefore(ctx context.Context, j *Job) error {
	d, err := j.own(ctx, j.inst.Host, j.inst.Generation)
	if err != nil || d == nil || !j.did("define") && !j.onReplacements(d) {
		return err
	}
	if j.onReplacements(d) {
		if err := j.cut(ctx, j.inst.Host, j.inst.Generation); err != nil {
			return err
		}
	}
	before, err := j.before()
	if err != nil {
		return err
	}
	def, err := j.definition(before)
	if err != nil {
		return err
	}
	return j.act(ctx, j.inst.Host, func(h hypervisor.Host) error { return h.DefineDomain(ctx, def) })
}

// runsAnew reports that nothing needs to be started: it runs on the new disks, or was off before.
func runsAnew(ctx context.Context, j *Job) (bool, error) {
	if !j.did("was-on") {
		return true, nil
	}
	return runsOther(ctx, j)
}

// runsOther reports that the guest runs on the disks that it was given.
func runsOther(ctx context.Context, j *Job) (bool, error) {
	d, err := j.here(ctx)
	return err == nil && d.Power == hypervisor.PowerRunning && j.onReplacements(d), err
}

func verifyAnew(ctx context.Context, j *Job) error {
	if !j.did("was-on") {
		return nil
	}
	return verifyOther(ctx, j)
}

func verifyOther(ctx context.Context, j *Job) error {
	if err := j.runs(ctx); err != nil {
		return err
	}
	if other, err := runsOther(ctx, j); err != nil || other {
		return err
	}
	return fmt.Errorf("%s runs on its old disks: somebody else has started it", j.inst.Address)
}

func dropConfigBefore(ctx context.Context, j *Job) error {
	before, err := j.before()
	if err != nil {
		return err
	}
	for _, d := range before.Disks {
		if d.Role == string(hypervisor.DiskConfig) && !slices.Contains(j.inst.Disks, d) {
			if err := j.dropVolume(ctx, j.inst.Host, path.Base(d.Path)); err != nil {
				return err
			}
		}
	}
	return nil
}
