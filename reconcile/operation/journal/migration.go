package journal

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// roleFlat is the role in the name of a FlatCopy.
const roleFlat hypervisor.DiskRole = "flat"

// roleProbe is the role in the name of a probe file.
const roleProbe hypervisor.DiskRole = "probe"

// IsCopied reports whether a migration gives a disk a new file at the destination, and gives up the old file.
func (j Journal) IsCopied(d state.Disk) bool {
	if j.IsReverted(d) {
		return false
	}
	if j.Op.Kind == state.Evacuate {
		isDrive := d.Role == string(hypervisor.DiskConfig)
		return j.Instance.IsLooseDrive(d) || j.Op.Reverts && isDrive && j.Instance.Travels(d)
	}
	return j.Instance.Travels(d) && !d.Borrowed || j.isRestoredElsewhere(d)
}

// IsRehomed reports whether the migration takes a disk out of the folder that OpenStack Nova made for the guest.
func (j Journal) IsRehomed(d state.Disk) bool { return j.Instance.Rehomes(d, j.Op.Kind, j.Op.Pool) }

// IsReverted reports whether the operation is the revert of a migration, and replaces a disk with the original that the
// destination has kept.
func (j Journal) IsReverted(d state.Disk) bool {
	return j.Op.Reverts && j.Instance.IsKeptByMigration(d)
}

// KeptDisks returns the disks that the revert of a migration goes back to, or nil for any other operation.
func (j Journal) KeptDisks() []state.Disk {
	if source := j.Instance.KeptSource(); source != nil && j.Op.Reverts {
		return source.Disks
	}
	return nil
}

// WithKeptDisks returns a copy of the instance's disks, in which each of KeptDisks replaces the disk of its role.
func (j Journal) WithKeptDisks() []state.Disk {
	disks := slices.Clone(j.Instance.Disks)
	for _, kept := range j.KeptDisks() {
		if i := slices.IndexFunc(disks, func(d state.Disk) bool { return d.Role == kept.Role }); i >= 0 {
			disks[i] = kept
		}
	}
	return disks
}

// NewName returns a name that no file has had, for a copy of disk i.
func (j Journal) NewName(i int, token string) string {
	d, owner := j.Instance.Disks[i], j.Instance.UUID
	switch {
	case j.Instance.Found != nil && !d.IsVolume() && j.Op.Kind == state.RestoreElsewhere:
		d.Role += strconv.Itoa(i) // The old name isn't kept, because the disk's format may have changed.
	case d.Found:
		return disk.FoundName(d.FoundName(), i, token)
	case d.IsVolume():
		owner = d.Volume.UUID
	}
	return disk.MovedName(owner, hypervisor.DiskRole(d.Role), j.Instance.Generation+1, token, d.Format)
}

// DestDisks returns the instance's disks, in order, with their paths in the latest attempt.
func (j Journal) DestDisks() []state.Disk {
	tokens := j.Attempts()
	if len(tokens) == 0 {
		return j.WithKeptDisks()
	}
	return j.attemptDisks(tokens[len(tokens)-1])
}

// FlatCopy returns the temporary file at the source into which an attempt merges the backing chain of disk i.
func (j Journal) FlatCopy(i int, token string) disk.Ref {
	at := j.RefOf(j.Op.From, j.Instance.Disks[i])
	role := roleFlat + hypervisor.DiskRole(strconv.Itoa(i))
	at.Name = disk.MovedName(j.Instance.UUID, role, j.Instance.Generation+1, token, disk.CopyFormat)
	return at
}

// SharedPools returns the shared pools of the disks that the guest writes to, by the disks' paths.
func (j Journal) SharedPools() map[string]hypervisor.Pool {
	pools := map[string]hypervisor.Pool{}
	for _, d := range j.Instance.Disks {
		if pool := j.Instance.PoolOf(d); pool.Shared && !d.Borrowed && d.Role != string(hypervisor.DiskConfig) {
			pools[d.Path] = disk.HostPool(pool)
		}
	}
	return pools
}

// ProbeName returns the name of the probe file with a token. A migration creates that file through one host and looks
// for it on the other, to learn whether their pools are the same storage.
func (j Journal) ProbeName(token string) string {
	return disk.MovedName(j.Instance.UUID, roleProbe, j.Instance.Generation+1, token, disk.FileFormat)
}

// ProbeHost returns the host that makes the SharedProbes: the one that the guest leaves, or else the one that it is on.
func (j Journal) ProbeHost() spec.Address {
	if j.Op.Action == state.Migrate && !j.Op.Kind.FromDead() {
		return j.Op.From
	}
	return cmp.Or(j.Op.To, j.Instance.Host)
}

// SharedProbes returns the probe files that an operation may have made in the instance's shared pools.
func (j Journal) SharedProbes() (files []File) {
	for _, token := range j.StepsWith(StepProbe) {
		pools := j.SharedPools()
		for _, path := range slices.Sorted(maps.Keys(pools)) {
			files = append(files, probeFile(disk.Named(j.ProbeHost(), pools[path], j.ProbeName(token))))
		}
	}
	return files
}

// migratedFiles returns the files of a migration's attempt. In a live migration, libvirt gives these files to the guest
// before anything is committed, so they may be deleted only once the guest is known to have stayed.
func (j Journal) migratedFiles(token string) (files []File) {
	stage, traits, copied := Intended, Traits(0), j.IsCommitted(StepCopied+token)
	switch {
	case j.Op.Kind == state.Live:
		stage = max(j.stageAfter("", StepLanded, state.StepMoved), j.stageAfter("", StepOffAtDest, ""))
	case j.Op.Kind == state.RebuildElsewhere:
		stage, traits = Offered, StartsBlank
	case copied:
		stage = j.stageAfter("", StepCopied+token, state.StepMoved)
	case j.Op.Kind == state.RestoreElsewhere:
		traits = JobTarget | Layered
	}
	for i, d := range j.attemptDisks(token) {
		if j.IsCommitted(FileStep(StepFlat, i, token)) && !copied {
			files = append(files, scratchFile(j.FlatCopy(i, token)))
		}
		if j.IsOnBase(i) {
			continue
		}
		f := newFile(j.RefOf(j.Op.To, d), d, stage, traits)
		f.Of = i
		if j.IsCommitted(FileStep(StepFree, i, token)) {
			f.traits |= Namesake
		}
		if f.Is(Namesake) && j.holdsName(i, token) || !f.Is(Namesake) && j.IsCopied(d) {
			files = append(files, f)
		}
	}
	files = append(files, j.destTops(token, stage)...)
	if j.mayHaveProbed(token) {
		files = append(files, probeFile(j.InPool(j.Op.To, j.ProbeName(token))))
	}
	return files
}

// attemptDisks returns the instance's disks with their paths in the given attempt.
func (j Journal) attemptDisks(token string) []state.Disk {
	disks := j.WithKeptDisks()
	for i, d := range disks {
		if j.IsOnBase(i) {
			disks[i].Path = j.baseOf(i)
		} else if j.IsRehomed(d) {
			disks[i] = j.rehomed(i, token)
		} else if j.IsCopied(d) && !j.IsCommitted(FileStep(StepFree, i, token)) {
			disks[i].Path = j.RefOf(j.Op.To, d).Sibling(j.NewName(i, token)).Path()
		}
	}
	return disks
}

// rehomed returns disk i as it will be in the operation's pool, if IsRehomed holds for it. A borrowed file, which is
// never deleted, has the same name in all attempts.
func (j Journal) rehomed(i int, token string) state.Disk {
	d, name := j.Instance.Disks[i], j.NewName(i, token)
	if d.Borrowed {
		name = j.Instance.UUID + "-" + disk.NameOf(d.Path)
	}
	d.Pool, d.Path = j.Op.Pool, disk.Named(j.Op.To, disk.HostPool(j.Op.Pool), name).Path()
	return d
}

// isRestoredElsewhere reports whether a restore on another host replaces a disk, which may be on shared storage.
func (j Journal) isRestoredElsewhere(d state.Disk) bool {
	if j.Op.Kind != state.RestoreElsewhere || j.Op.OntoReplica { // A replica is of local disks only.
		return false
	}
	restored := slices.Collect(maps.Values(j.Op.Backup.Into))
	for i, old := range j.Instance.Disks {
		if !slices.Contains(restored, i) && !j.Op.Recovery.Relocates(old) {
			continue
		}
		if old.Path == d.Path || slices.ContainsFunc(j.Attempts(), func(token string) bool {
			return disk.NameOf(d.Path) == j.NewName(i, token)
		}) {
			return true
		}
	}
	return false
}

// holdsName reports whether a file under the path of disk i may still belong to an attempt that has committed StepFree
// for that path.
func (j Journal) holdsName(i int, token string) bool {
	reserved := j.StepsWith(FileStep(StepFree, i, ""))
	return reserved[len(reserved)-1] == token && !j.IsCommitted(FileStep(StepWhole, i, token)) &&
		!j.IsCommitted(FileStep(StepReleased, i, token))
}

// mayHaveProbed reports whether an attempt may have made a probe file at the destination. That is so if the attempt
// began before the step "apart", which finds the local pools of the two hosts separate.
func (j Journal) mayHaveProbed(token string) bool {
	apart := slices.Index(j.Op.Steps, "apart")
	return !j.Op.Kind.FromDead() && (apart < 0 || slices.Contains(j.Op.Steps[:apart], StepAttempt+token))
}
