package operation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// restoreSequences restore a guest on its host or on another, a volume, and the guests and volumes of a lost fleet.
func restoreSequences() []Sequence {
	return []Sequence{
		{state.RebuildOrRestore, state.Restore, !ontoReplica, restoreSteps(), exchange},
		{state.Migrate, state.RestoreElsewhere, !ontoReplica, restoreElsewhereSteps(), migration},
		{state.RestoreVolume, "", !ontoReplica, restoreVolumeSteps(), Rules{}},
		{state.Create, state.Restore, !ontoReplica, reviveSteps(), creation},
		{state.CreateVolume, state.Restore, !ontoReplica, fillVolumeSteps(), Rules{}},
	}
}

// restoreSteps replace disks of an instance by those of a backup or a snapshot. As in a rebuild, the new files
// are made while the guest still runs, and the old ones stay intact.
func restoreSteps() []Step {
	return []Step{
		checkExchangeStep(),
		{Name: "disks", Does: "Upload the files of the backup and of its parents, check them, and merge " +
			"them into disks under new names. A snapshot is copied.",
			Is: hasReplacements, Do: findingFirmware(advisingOtherPool(fetchDisks)),
			Undo: retireFiles, Committed: true},
		lostFilesStep(),
		wasOnStep(),
		shutdownStep(wasStopped),
		committedCutStep(),
		giveTPMStep(),
		{Name: "define", Does: "Define the domain with the new disks.", Is: isDefined,
			Do: defineRestored, Undo: defineAsBefore, Committed: true},
		giveFirmwareStep(),
		{Name: "start", Does: "Verify leadership and start the guest if it was running.", Is: isRestartedOnReplacements,
			Do: startGuest},
		{Name: "booted", Does: "Verify that the guest runs on the new disks. The old ones go to the trash.",
			Do: verifyRestarted, Committed: true, Final: true},
		{Name: "label", Does: "Move the labels of restored volumes to their new files.", Do: relabelVolumes,
			Tidies: true},
	}
}

// restoredChain returns the backup to restore and its ancestors.
func (r *Runner) restoredChain() ([]*state.Backup, error) {
	if s := r.op.Backup.Snapshot; s != nil {
		return []*state.Backup{s.AsBackup()}, nil
	}
	st := r.env.Record.State()
	named := r.namedBackups(st)
	if len(named) != 1 {
		return nil, fmt.Errorf("%w: the backup is gone", ErrInvalid)
	}
	chain, flaw := st.Chain(named[0])
	if flaw != "" {
		return nil, fmt.Errorf("%w: %s", ErrInvalid, flaw)
	}
	return chain, nil
}

func fetchDisks(ctx context.Context, r *Runner) error {
	chain, err := r.restoredChain()
	if err != nil {
		return err
	}
	before, err := r.recordedInstance()
	if err != nil {
		return err
	}
	before = r.op.Recovery.Relocate(before)
	replaced, err := chain[0].Replacements(before, r.op.Backup.Disk)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := r.resumeOrRetry(ctx, retireFiles); err != nil {
		return err
	}
	token, disks := r.journal().Attempts()[len(r.journal().Attempts())-1], slices.Clone(before.Disks)
	for _, one := range replaced {
		format := before.PoolOf(one.To.Disk).Traits().Format
		name := r.journal().RestoredName(one.To, token, format)
		at := disk.Named(r.inst.Host, disk.HostPool(before.PoolOf(one.To.Disk)), name)
		if err := r.restoreDisk(ctx, chain, one, at); err != nil {
			return fmt.Errorf("%s: %w", one.From.Name, err)
		}
		disks[one.To.Index].Path, disks[one.To.Index].Format = at.Path(), format
	}
	r.inst.Disks = disks
	return r.remakeRelocated(ctx)
}

func relabelVolumes(ctx context.Context, r *Runner) error {
	st := r.env.Record.State()
	for _, d := range r.inst.AttachedVolumes() {
		old, ok := st.Volumes.Get(string(d.Volume.Address))
		if !ok || old.UUID != d.Volume.UUID || old.Path == d.Path { // After a rename, housekeeping labels it.
			continue
		}
		v, pool := *old, disk.HostPool(d.Volume.Pool)
		v.Host, v.Path, v.Format = r.inst.Host, d.Path, d.Format
		isLost := r.op.Recovery.Relocates(old.DiskFor(nil))
		if isLost {
			v.Pool = d.Volume.Pool
		}
		h, err := r.storageHostFor(ctx, r.inst.Host, pool)
		if err == nil && !isLost { // Otherwise housekeeping deletes it, should the pool come back.
			err = r.deleteOldLabel(ctx, disk.At(r.inst.Host, old.Pool, old.Path))
		}
		if err == nil {
			err = VolumeLabel(st, &v).Write(ctx, h, pool)
		}
		if err != nil && r.oldSideErr == nil { // Otherwise housekeeping writes it.
			return err
		}
	}
	return nil
}

// restoredFiles returns the changes that give an adopted guest's domain the disks of inst during a restore, its revert,
// or the undo of either.
func (r *Runner) restoredFiles(inst *state.Instance) (renames []hypervisor.DiskRename) {
	if inst.Found == nil || !r.op.IsRestore() && r.op.Kind != state.Rebuilt {
		return nil
	}
	other := r.inst
	if inst == r.inst {
		other, _ = r.recordedInstance()
	}
	for i := 0; other != nil && i < min(len(inst.Disks), len(other.Disks)); i++ {
		if from, to := other.Disks[i], inst.Disks[i]; from.Path != to.Path && !to.IsVolume() {
			renames = append(renames, renameTo(from.Path, to))
		}
	}
	return renames
}

// defineRestored defines a guest on the disks of a backup. If that is of another instance, the NICs go to
// the addresses under which its system has their settings.
func defineRestored(ctx context.Context, r *Runner) error {
	if b := r.env.Record.State().SourceOf(r.op.Backup); b != nil && b.UUID != r.inst.UUID && r.op.Backup.Disk == "" {
		if err := r.keepPCI(ctx, r.knownPCI(r.inst).WithNICsAt(formerPCI(b.Guest, r.inst))); err != nil {
			return err
		}
	}
	return defineDomain(ctx, r)
}

// formerPCI returns the addresses of the NICs in a backup. A NIC of inst that has a new MAC stands for the one with its
// name.
func formerPCI(g state.BackupGuest, inst *state.Instance) hypervisor.PCIAddresses {
	former := maps.Clone(g.PCI)
	key := func(n state.NIC) string { return hypervisor.NICKey + cmp.Or(strings.ToLower(n.MAC), n.Name) }
	for _, was := range g.NICs {
		at := slices.IndexFunc(inst.NICs, func(n state.NIC) bool { return n.Name == was.Name })
		if address := g.PCI[key(was)]; address != "" && at >= 0 && g.PCI[key(inst.NICs[at])] == "" &&
			!slices.ContainsFunc(inst.NICs, func(n state.NIC) bool { return key(n) == key(was) }) {
			former[key(inst.NICs[at])] = address
		}
	}
	return former
}
