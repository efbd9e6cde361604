package state

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/spec"
)

// Any guest may lack these abilities, because of the content of its disk files.
const (
	CanMirror Ability = "change pools live"
	CanShelve Ability = "be shelved"
)

// Obstacles are the reasons why one guest lacks abilities.
type Obstacles []Obstacle

// To returns the first obstacle to any of the abilities, or nil.
func (all Obstacles) To(abilities ...Ability) *Obstacle {
	for _, ability := range abilities {
		if i := slices.IndexFunc(all, func(o Obstacle) bool { return o.Prevents == ability }); i >= 0 {
			return &all[i]
		}
	}
	return nil
}

// AbilitiesFor returns the abilities that an operation requires of a guest. running matters only for a move between
// pools.
func AbilitiesFor(action Action, kind Kind, running bool) []Ability {
	switch {
	case action == Migrate && kind == Live:
		return []Ability{CanMove, CanMoveLive}
	case action == Migrate && kind != RebuildElsewhere:
		return []Ability{CanMove, CanMoveCold}
	case action == MoveDisks && running: // An obstacle to a snapshot's copy also blocks a move.
		return []Ability{CanChangePool, CanCopyDisks, CanMirror}
	case action == MoveDisks:
		return []Ability{CanChangePool, CanCopyDisks}
	case action == Shelve:
		return []Ability{CanShelve, CanCopyDisks, CanMove}
	case action == SnapshotOrBackup:
		return []Ability{CanCopyDisks}
	}
	return nil
}

// ObstacleOf returns the obstacle to a move that a device block is.
func ObstacleOf(d spec.Device) *Obstacle {
	return &Obstacle{Prevents: CanMove, Subject: d.Name, Why: "it has " + d.String() + " of its host",
		Cure: "to move it, first apply its block without the device"}
}

// PatchObstacle returns the obstacle to a move that the instance's devices or its xml_patch are, or nil. Another host
// may have another device under the same name. The patch of an adopted guest is judged with the rest of its domain.
func (in *Instance) PatchObstacle() *Obstacle {
	if in.Setup != nil && len(in.Setup.Devices) > 0 {
		return ObstacleOf(in.Setup.Devices[0])
	}
	if in.Found != nil || in.Setup == nil {
		return nil
	}
	var first *Obstacle
	var subjects []string
	for _, e := range in.Setup.Patch {
		for _, tie := range xmlpatch.Edit(e).Ties() {
			if slices.Contains(in.MovesDespite, tie.Subject) || in.sharesFolderOf(tie.File) {
				continue
			}
			if first == nil {
				first = &Obstacle{Prevents: CanMove, Subject: tie.Subject,
					Why: "its xml_patch gives it " + tie.What + " of its host"}
			}
			if !slices.Contains(subjects, tie.Subject) {
				subjects = append(subjects, tie.Subject)
			}
		}
	}
	if first != nil {
		subjects = slices.Concat(in.MovesDespite, subjects)
		for i := range subjects {
			subjects[i] = strconv.Quote(subjects[i])
		}
		first.Cure = "if every host has the same, write ignore_obstacles = [" + strings.Join(subjects, ", ") + "]"
	}
	return first
}

// sharesFolderOf reports whether a file lies in a shared pool of the instance.
func (in *Instance) sharesFolderOf(file string) bool {
	return slices.ContainsFunc(in.Disks, func(d Disk) bool {
		return in.PoolOf(d).Shared && path.Clean(in.PoolOf(d).Dir()) == path.Dir(file)
	})
}

// PatchedDevices returns what the edits of a patch give a guest that a device block could give it too.
func PatchedDevices(patch []spec.XMLEdit) (all []spec.Device) {
	for _, e := range patch {
		for _, tie := range xmlpatch.Edit(e).Ties() {
			if d := (spec.Device{USB: tie.USB, Disk: tie.Disk, Folder: tie.Folder}); d.Source() != "" {
				all = append(all, d)
			}
		}
	}
	return all
}
