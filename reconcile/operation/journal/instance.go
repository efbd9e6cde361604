package journal

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// LoneVolume returns a made-up instance whose only disk is the operation's volume. It stands in as the working copy for
// a volume that no instance has.
func LoneVolume(op state.Operation) *state.Instance {
	v := op.Volume
	return &state.Instance{
		Address: v.Address, UUID: v.UUID, Host: op.From, Pool: v.Pool, Disks: []state.Disk{v.DiskFor(nil)},
	}
}

// workingCopy returns a copy of the instance that op works on, with the changes that op is to make. A Redefine
// takes only the traffic filter and the NIC models from op.Build.
func workingCopy(st state.State, op state.Operation) (*state.Instance, error) {
	recorded, found := st.Instances.Get(string(op.Instance))
	switch {
	case op.Action == state.CopyShelvedImages:
		return imageCopyInstance(st, op)
	case op.Action == state.Create && found && recorded.UUID == buildUUID(op):
		return createdInstance(op, recorded), nil
	case op.Action == state.Create && op.Build != nil:
		return createdInstance(op, op.Build), nil
	case found && op.Action == state.Redefine && op.Build != nil:
		return recorded.Secured(op.Build), nil
	case found && op.Action == state.Rewire && op.Build != nil:
		return recorded.Rewired(op.Build), nil
	case found && op.Action == state.RecreateDomain && op.Build != nil:
		wanted := *op.Build
		wanted.Generation, wanted.Assignment = recorded.Generation, recorded.Assignment
		return &wanted, nil
	case found && op.Kind == state.Restore && op.Build != nil:
		restored := st.Restored(recorded, op.Backup)
		op.Build = op.Build.From(restored.BuiltFrom())
		return rebuiltInstance(op, restored), nil
	case found && op.IsRebuild() && op.Build != nil:
		return rebuiltInstance(op, recorded), nil
	case found && (op.Action == state.Rescue || op.Action == state.Unrescue) && op.Build != nil:
		return rescuedInstance(op, recorded), nil
	case found && op.Action == state.Revert && op.Build != nil:
		before := *op.Build
		before.Address, before.Generation, before.Setup = recorded.Address, recorded.Generation, recorded.Setup
		before.Assignment = recorded.Assignment
		if op.Kind != state.Rebuilt && recorded.Kept != nil {
			before.Assignment = recorded.Kept.Assignment // It may have moved since op.Build was planned.
		}
		if f := st.Desired.Index.Flavors[before.Flavor]; f != nil && before.Flavor != recorded.Flavor &&
			before.Found == nil {
			setup := before.Setup.OrNone()
			setup.IO, setup.Tuning = f.IOLimits(), f.Tuning()
			setup.Security.SecureBoot = f.RequiresSecureBoot()
			return before.WithSetup(&setup), nil
		}
		return &before, nil
	case found && op.Kind == state.RebuildElsewhere: // Its rescue disk and resize copies are lost too.
		return Journal{Op: &op, Instance: recorded.OnItsOwn().Confirmed()}.WithChosenDrive(), nil
	case found && op.Kind == state.RestoreElsewhere:
		return withRestoredFormats(op, recorded), nil
	case found && (op.Action == state.Attach || op.Action == state.Detach):
		return withAttachmentChanged(st, op, recorded)
	case found:
		c := *recorded
		return &c, nil
	}
	return nil, fmt.Errorf("%s is not in the record", op.Instance)
}

// WithChosenDrive returns a copy of the instance that follows StepNoDrive or StepNewDrive. A new drive has no file at
// the source, which a rebuild doesn't read.
func (j Journal) WithChosenDrive() *state.Instance {
	c := *j.Instance
	isDrive := func(d state.Disk) bool { return d.Role == string(hypervisor.DiskConfig) }
	switch {
	case j.IsCommitted(StepNoDrive):
		c.Disks = slices.DeleteFunc(slices.Clone(c.Disks), isDrive)
	case j.IsCommitted(StepNewDrive) && !slices.ContainsFunc(c.Disks, isDrive):
		c.Disks = append(slices.Clip(c.Disks), j.NewDisk(hypervisor.DiskConfig, mib))
	}
	return &c
}

// rebuiltInstance returns the recorded instance with the fields that a rebuild replaces.
func rebuiltInstance(op state.Operation, recorded *state.Instance) *state.Instance {
	c, b := *op.Recovery.Relocate(recorded), op.Build
	c.Name, c.ComputerName, c.UserData = b.Name, b.ComputerName, b.UserData
	c.Image, c.ImageDigest, c.ImageSource, c.ImageChecksum, c.ImageWritten = b.Image, b.ImageDigest, b.ImageSource,
		b.ImageChecksum, b.ImageWritten
	if op.Kind != state.Restore {
		c.KeepsProperties, c.ImageProperties, c.RootOrigin = b.KeepsProperties, b.ImageProperties, ""
	}
	if StepsOf(op).IsCommitted("disks") {
		c.Disks, c.FirstBoot = b.Disks, b.FirstBoot
	}
	return &c
}

func buildUUID(op state.Operation) string {
	if op.Build == nil {
		return ""
	}
	return op.Build.UUID
}

// createdInstance returns the instance that a create builds. The generation rises with each host that is tried, so a
// domain that a late call defines on an earlier host is recognisably stale.
func createdInstance(op state.Operation, known *state.Instance) *state.Instance {
	c := *known
	c.Host, c.Assignment = op.To, op.Assignment
	c.Generation = op.Build.Generation + uint64(len(op.Tried))
	return &c
}

// imageCopyInstance returns the working copy of a CopyShelvedImages. Its host is the one that gets files.
func imageCopyInstance(st state.State, op state.Operation) (*state.Instance, error) {
	s, ok := st.Shelved.Get(string(op.Instance))
	if !ok {
		return nil, fmt.Errorf("%s isn't shelved", op.Instance)
	}
	in := s.Instance
	in.Host = op.To
	return &in, nil
}

// rescuedInstance returns the recorded instance with a rescue disk or, for an unrescue, without it.
func rescuedInstance(op state.Operation, recorded *state.Instance) *state.Instance {
	if op.Action == state.Unrescue {
		return recorded.OnItsOwn()
	}
	c := *recorded
	c.Rescue = op.Build.Rescue
	if StepsOf(op).IsCommitted("disks") {
		c.Disks, c.Size.RescueMiB = op.Build.Disks, op.Build.Size.RescueMiB
	}
	return &c
}

// withRestoredFormats returns the working copy for a restore on another host. Its disks have their old paths, and the
// pools and formats of their new files.
func withRestoredFormats(op state.Operation, recorded *state.Instance) *state.Instance {
	c := *op.Recovery.Relocate(recorded).OnItsOwn().Confirmed()
	if op.OntoReplica { // A replica has the formats of the disks.
		return &c
	}
	for _, i := range op.Backup.Into {
		c.Disks[i].Format = c.PoolOf(c.Disks[i]).Traits().Format
	}
	return &c
}

// withAttachmentChanged returns the instance as it will be once the volume is attached or detached.
func withAttachmentChanged(st state.State, op state.Operation, recorded *state.Instance) (*state.Instance, error) {
	c := *recorded
	v, ok := st.Volumes.Get(string(op.Volume.Address))
	if !ok {
		return nil, fmt.Errorf("%s is not in the record", op.Volume.Address)
	}
	if op.Action == state.Attach {
		c.Disks = c.WithVolume(c.Disks, op.AttachedDisk(v, c.Disks))
	} else {
		c.Disks = slices.DeleteFunc(slices.Clone(c.Disks), func(d state.Disk) bool { return d.Volume.UUID == v.UUID })
	}
	return &c, nil
}

// withCurrentFile returns an operation's volume with the file that it has now. An earlier operation of the same plan
// may have moved it.
func withCurrentFile(st state.State, planned *state.Volume) *state.Volume {
	if planned == nil {
		return nil
	}
	v := *planned
	if now, ok := st.Volumes.Get(string(v.Address)); ok && now.UUID == v.UUID {
		v.Pool, v.Path, v.Format = now.Pool, now.Path, now.Format
	}
	return &v
}
