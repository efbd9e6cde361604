package state

import (
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// FromImage is the Kind of a CreateVolume that fills the volume from the image or the source that its block names.
const FromImage Kind = "from-image"

// StepFilling is committed with the name of a file before an attempt to fill a volume creates it. The volume is the
// file of the last attempt.
const StepFilling = "filling "

// FilledFiles returns the names of the files that a CreateVolume has begun to fill, oldest first.
func (op *Operation) FilledFiles() (names []string) {
	for _, step := range op.Steps {
		if name, ok := strings.CutPrefix(step, StepFilling); ok {
			names = append(names, name)
		}
	}
	return names
}

// recordFilledFile gives a volume the file that was filled, also in the instances that wait to be built with it.
func (t *transition) recordFilledFile(op *Operation) {
	names := op.FilledFiles()
	if len(names) == 0 {
		return
	}
	file := path.Join(op.Volume.Pool.Dir(), names[len(names)-1])
	t.editVolume(op.Volume.Address, func(v *Volume) { v.Path = file })
	for _, old := range slices.Collect(t.Open()) {
		if next := *old; next.setVolumeFile(op.Volume.UUID, file) {
			t.setOperation(&next)
		}
	}
}

// followVolumeFiles gives a new instance the files that its volumes have at the approval. A volume gets another file
// when it is filled or restored, which may have ended since the plan was made.
func (t *transition) followVolumeFiles(op *Operation) {
	if t.Level < levelDefaults || op.Action != Create || op.Build == nil {
		return
	}
	for _, d := range op.Build.AttachedVolumes() {
		if v, ok := t.Volumes.Get(string(d.Volume.Address)); ok && v.Pool.Dir() == d.Volume.Pool.Dir() {
			op.setVolumeFile(v.UUID, v.Path)
		}
	}
}

// setVolumeFile sets the file of a volume in a copy of the operation's Build, and reports whether that has the volume.
func (op *Operation) setVolumeFile(uuid, file string) bool {
	if op.Build == nil {
		return false
	}
	i := slices.IndexFunc(op.Build.Disks, func(d Disk) bool { return d.Volume.UUID == uuid })
	if i >= 0 {
		op.Build = new(*op.Build)
		op.Build.Disks = slices.Clone(op.Build.Disks)
		op.Build.Disks[i].Path = file
	}
	return i >= 0
}

// AwaitedSources returns the sources of the volumes that are yet to be filled; see spec.Volume.File. Nothing has to
// keep any other volume's.
func (st State) AwaitedSources() (files []spec.Image) {
	if st.Desired == nil {
		return nil
	}
	for i := range st.Desired.Spec.Volumes {
		want := &st.Desired.Spec.Volumes[i]
		if !want.HasFile() {
			continue
		}
		if have, exists := st.Volumes.Get(string(want.Address)); !exists || have.Making {
			files = append(files, want.File())
		}
	}
	return files
}

// NeededFiles returns the images of all stacks, followed by AwaitedSources.
func (st State) NeededFiles() []spec.Image {
	return append(slices.Clip(st.Whole().Images), st.AwaitedSources()...)
}
