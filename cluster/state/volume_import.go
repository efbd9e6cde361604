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
		if old.Build == nil {
			continue
		}
		i := slices.IndexFunc(old.Build.Disks, func(d Disk) bool { return d.Volume.UUID == op.Volume.UUID })
		if i >= 0 {
			next, build := *old, *old.Build
			build.Disks = slices.Clone(build.Disks)
			build.Disks[i].Path, next.Build = file, &build
			t.setOperation(&next)
		}
	}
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
