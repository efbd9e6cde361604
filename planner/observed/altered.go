package observed

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Alterations holds what somebody has done to recorded disks, by their paths. It is usually empty.
type Alterations struct {
	Sizes map[string]Resizing
	// LostBases holds the backing files that are gone, or only partly put back.
	LostBases map[string]string
}

// Resizing is the real size of a disk in bytes. It holds only while the record has the size that it was compared with,
// so an observation from before an operation is not mistaken for a change by hand.
type Resizing struct{ Recorded, Real int64 }

// Any reports whether anything was altered.
func (a *Alterations) Any() bool { return len(a.Sizes)+len(a.LostBases) > 0 }

// NoteSize notes the real size of a disk, which is 0 if unknown, if it differs from the recorded one by more than
// rounding to MiB or to extents explains.
func (a *Alterations) NoteSize(d state.Disk, bytes int64) {
	const mib = 1 << 20
	if bytes == 0 || d.Bytes == 0 || d.CDROM || d.Borrowed || d.Role == "config" ||
		max(bytes-d.Bytes, d.Bytes-bytes) < mib {
		return
	}
	if bytes > d.Bytes && !d.Found && (state.BackupDisk{Path: d.Path, Bytes: bytes}).Fits(d.Bytes) {
		return
	}
	if a.Sizes == nil {
		a.Sizes = map[string]Resizing{}
	}
	a.Sizes[d.Path] = Resizing{Recorded: d.Bytes, Real: bytes}
}

// allottedMiB returns the part of an instance's size that is for a disk, or 0. It counts what a failed resize has left.
func allottedMiB(in *state.Instance, d state.Disk) int64 {
	switch {
	case in.Found != nil:
	case d.Role == "root":
		return in.Size.DiskMiB
	case d.Role == "ephemeral":
		return in.Size.EphemeralMiB
	case d.Role == "swap":
		return in.Size.SwapMiB
	}
	return 0
}

// AsAllotted returns a disk with no more than the size that its instance has for it. An operation that copies a disk
// may record its real size, which must not hide that nothing has asked for it.
func AsAllotted(in *state.Instance, d state.Disk) state.Disk {
	if mib := allottedMiB(in, d); mib > 0 {
		d.Bytes = min(d.Bytes, mib<<20)
	}
	return d
}

// NoteLostBase notes that the backing file of a disk is gone.
func (a *Alterations) NoteLostBase(disk, base string) {
	if a.LostBases == nil {
		a.LostBases = map[string]string{}
	}
	a.LostBases[disk] = base
}

// HasAlterations reports whether anything was found altered that the guests of a host may use.
func (f *Fleet) HasAlterations(h *Host) bool {
	return h.Reachable && (h.Altered.Any() || len(f.Altered) > 0)
}

// RealSize returns the size in bytes of a disk on a host, if that is known to differ from the recorded one, or else 0.
func (f *Fleet) RealSize(h *Host, d state.Disk) int64 {
	if r := cmp.Or(h.Altered.Sizes[d.Path], f.Altered[path.Dir(d.Path)].Sizes[d.Path]); r.Recorded == d.Bytes {
		return r.Real
	}
	return 0
}

// LostBase returns the backing file of a disk on a host, if that is gone, or else "".
func (f *Fleet) LostBase(h *Host, d state.Disk) string {
	return cmp.Or(h.Altered.LostBases[d.Path], f.Altered[path.Dir(d.Path)].LostBases[d.Path])
}

// GoneFiles returns the paths of an instance's disks and backing files that are gone from storage which is there.
func (f *Fleet) GoneFiles(h *Host, in *state.Instance) (gone []string) {
	for _, d := range in.Disks {
		if base := f.LostBase(h, d); base != "" && !slices.Contains(gone, base) {
			gone = append(gone, base)
		} else if h.IsDeleted(d) {
			gone = append(gone, d.Path)
		}
	}
	return gone
}

// IsDeleted reports whether the file of a disk is gone, and not evidently with its storage.
func (h *Host) IsDeleted(d state.Disk) bool {
	dir := path.Dir(d.Path)
	return !d.Borrowed && h.Lacks(d.Path) && !h.Absent[dir].Bare && h.PoolProblem(dir) == nil
}

// ResizedDisk is a disk or volume that somebody has grown or shrunk.
type ResizedDisk struct {
	state.Disk
	Owner   *state.Instance // nil for a volume that is not attached
	RealMiB int64           // rounded up
}

// ResizedDisks returns the disks and volumes on a host whose real size the record doesn't account for. The record
// follows an adopted guest's own disks instead.
func (f *Fleet) ResizedDisks(st state.State, host spec.Address, h *Host) (all []ResizedDisk) {
	if !f.HasAlterations(h) {
		return nil
	}
	add := func(in *state.Instance, d state.Disk, allowedMiB int64) {
		if mib := (f.RealSize(h, d) + 1<<20 - 1) >> 20; mib > 0 && (mib < d.MiB() || mib > allowedMiB) {
			all = append(all, ResizedDisk{d, in, mib})
		}
	}
	for _, a := range st.Residents(host) {
		in, ok := st.Instances.Get(string(a))
		if !ok || in.Host != host || in.Phase != state.Active || st.Busy(a) != nil {
			continue
		}
		for _, d := range in.Disks {
			if d.IsVolume() || in.Found == nil && d.Role != state.DiskRescue {
				add(in, AsAllotted(in, d), allottedMiB(in, d))
			}
		}
	}
	for _, v := range st.Volumes.All() {
		if v.Instance == "" && v.Host == host && st.Busy(v.Address) == nil {
			add(nil, v.DiskFor(nil), 0)
		}
	}
	return all
}

// Address returns the volume, or else the instance that owns the disk.
func (d ResizedDisk) Address() spec.Address {
	if d.IsVolume() {
		return d.Volume.Address
	}
	return d.Owner.Address
}

// String describes the difference as a clause that follows the address.
func (d ResizedDisk) String() string {
	subject, verb := "its "+d.Role+" disk", "grown"
	if d.IsVolume() {
		subject = "it"
	}
	if d.RealMiB < d.MiB() {
		verb = "shrunk"
	}
	return fmt.Sprintf("%s was %s outside novaplan, and has %d MiB instead of %d MiB",
		subject, verb, d.RealMiB, d.MiB())
}
