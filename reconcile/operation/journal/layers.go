package journal

import (
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// StepLayers is followed by the token of the layers that may exist at the source of a live migration onto a replica.
// The layers at its destination have the token of an attempt.
const StepLayers = "layers "

// hasLayers reports whether the operation sends a layer in place of disk i.
func (j Journal) hasLayers(i int) bool {
	return j.Op.MovesOntoReplica() && j.Op.Kind == state.Live && j.Instance.IsReplicated(j.Instance.Disks[i])
}

// topRef returns the layer with a token that a host has for disk i.
func (j Journal) topRef(host spec.Address, i int, token string) disk.Ref {
	role := disk.RoleTop + hypervisor.DiskRole(strconv.Itoa(i))
	name := disk.MovedName(j.Instance.UUID, role, j.Instance.Generation+1, token, disk.CopyFormat)
	return j.RefOf(host, j.Instance.Disks[i]).Sibling(name)
}

// SourceLayer returns the latest layer over disk i at the source, and whether there is one.
func (j Journal) SourceLayer(i int) (state.Layer, bool) {
	tokens := j.StepsWith(StepLayers)
	if len(tokens) == 0 || !j.hasLayers(i) {
		return state.Layer{}, false
	}
	return state.Layer{Base: j.Instance.Disks[i].Path, Top: j.topRef(j.Op.From, i, tokens[len(tokens)-1]).Path()}, true
}

// DestLayer returns the latest attempt's layer over the base of disk i, and whether there is one.
func (j Journal) DestLayer(i int) (state.Layer, bool) {
	if !j.hasLayers(i) || !j.IsOnBase(i) {
		return state.Layer{}, false
	}
	return state.Layer{Base: j.DestDisks()[i].Path, Top: j.topRef(j.Op.To, i, j.LastAttempt()).Path()}, true
}

// MigratedPaths returns the files that the domain has for disk i just before and just after a migration.
func (j Journal) MigratedPaths(i int) (from, to string) {
	source, isLayered := j.SourceLayer(i)
	if dest, ok := j.DestLayer(i); ok && isLayered {
		return source.Top, dest.Top
	}
	return j.Instance.Disks[i].Path, j.DestDisks()[i].Path
}

// sourceTops returns the layers at the source. They belong to no attempt, so no undo retires them: it merges them.
func (j Journal) sourceTops() (files []File) {
	for _, token := range j.StepsWith(StepLayers) {
		for i := range j.Instance.Disks {
			if j.hasLayers(i) {
				files = append(files, j.topFile(j.Op.From, i, token, Offered))
			}
		}
	}
	return files
}

// destTops returns the layers of an attempt, which the migration copies those of the source into.
func (j Journal) destTops(token string, stage Stage) (files []File) {
	for i := range j.Instance.Disks {
		if j.hasLayers(i) {
			f := j.topFile(j.Op.To, i, token, stage)
			f.Of = i
			files = append(files, f)
		}
	}
	return files
}

func (j Journal) topFile(host spec.Address, i int, token string, stage Stage) File {
	d := state.Disk{Role: state.DiskData, Format: disk.CopyFormat, Bytes: j.Instance.Disks[i].Bytes}
	return newFile(j.topRef(host, i, token), d, stage, 0)
}
