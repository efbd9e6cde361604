package state

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/mutant"
)

// DisksInUse lists the files of a domain's disks, each list in the order of the devices. An empty list is not compared.
type DisksInUse struct {
	Defined []string // those of the persistent definition
	Live    []string // those of the running guest
	Backing []string // the files on which any of these stand, if that is known
}

// OtherDisk is a difference between the disks of a domain and the record that novaplan must not repair, because the
// guest would then see other data. An external snapshot, a block job or an edit of the domain causes it.
type OtherDisk struct {
	Recorded string // the recorded file that the domain lacks, or "" if Used is an additional disk
	Format   string // of Recorded
	Used     string // the file that the domain has instead, or "" if it has none
	Overlaid bool   // a disk of the domain is an overlay on a recorded one, so the name of Used proves nothing
}

// String returns the difference as a clause about the domain.
func (o OtherDisk) String() string {
	switch {
	case o.Used == "":
		return "lacks the disk " + o.Recorded
	case o.Recorded == "":
		return "has the disk " + o.Used + ", which novaplan didn't give it"
	}
	return "has " + o.Used + " in place of " + o.Recorded
}

// HasDisks reports whether files are exactly the recorded disks, in their order.
func (in *Instance) HasDisks(files []string) bool {
	if len(files) != len(in.Disks) {
		return false
	}
	for i := range files {
		if files[i] != in.Disks[i].Path {
			return false
		}
	}
	return true
}

// OtherDisks returns the differences for which an instance must be left alone; those of the running guest come first.
//
// A disk that was merely detached is none, and neither is a file of ours in the definition, which a late call leaves
// there, unless it stands on a recorded disk. The record follows the definition of an adopted guest, except for its
// volumes and the disks that have bases. A recorded Layer counts as its disk.
func (st State) OtherDisks(in *Instance, use DisksInUse) []OtherDisk {
	if mutant.RollBackSnapshot {
		return nil
	}
	others := in.otherDisks(use)
	if len(others) == 0 && in.Found != nil {
		return st.findEditsOfChains(in, use.Defined, use.Backing)
	}
	return others
}

func (in *Instance) otherDisks(use DisksInUse) []OtherDisk {
	adopted, layers := in.Found != nil, in.LayersOn(in.Disks)
	use.Defined, use.Live = BelowLayers(use.Defined, layers), BelowLayers(use.Live, layers)
	if len(use.Live) > 0 && !(adopted && slices.Equal(use.Live, use.Defined)) {
		switch c := in.compareDisks(use.Live, use.Backing); {
		case c.lacksRoot && !adopted:
			return c.pairs(append(c.foreign, c.own...))
		case adopted && c.renamesDevices():
		case c.overlaid, len(c.missing) > 0 && len(c.foreign) > 0:
			return c.pairs(c.foreign)
		}
	}
	if len(use.Defined) == 0 {
		return nil
	}
	c := in.compareDisks(use.Defined, use.Backing)
	if adopted && c.hidesVolume(use.Backing) ||
		!adopted && (c.overlaid || len(c.foreign) > 0 || c.lacksRoot && len(c.own) == 0) {
		return c.pairs(c.foreign)
	}
	return nil
}

// ownFileName matches the names of disks and volumes as package disk builds them, and captures UUID, role and
// attempt.
var ownFileName = lazy.Regexp(`^np-(.+?)-(root|ephemeral|swap|rescue|config|volume|data|disk)\d*` +
	`(-\d{1,3}|-g\d+-[a-z2-7]{10})?\.(qcow2|img|raw)$`)

// IsOwnFile reports whether novaplan made a file as a disk of the instance, or as a volume. It never gives two files
// one name, so a file with the name of a recorded one is somebody else's copy.
func (in *Instance) IsOwnFile(file string) bool {
	name := path.Base(file)
	parts := ownFileName().FindStringSubmatch(name)
	if parts == nil {
		return false
	}
	isVolume := parts[2] == DiskVolume && (parts[3] == "" || strings.HasPrefix(parts[3], "-g"))
	return (parts[1] == in.UUID || isVolume) &&
		!slices.ContainsFunc(in.Disks, func(d Disk) bool { return d.Path != file && path.Base(d.Path) == name })
}

// diskComparison is the result of comparing one list of files with the recorded disks. It leaves out media.
type diskComparison struct {
	missing      []Disk   // in the order of their devices
	foreign, own []string // the files that aren't recorded; see Instance.IsOwnFile
	lacksRoot    bool
	overlaid     bool // a missing disk is a backing file, which novaplan never makes of one
}

func (in *Instance) compareDisks(files, backing []string) (c diskComparison) {
	for _, d := range in.Disks {
		if !d.CDROM && d.Role != "config" && !slices.Contains(files, d.Path) {
			c.missing, c.lacksRoot = append(c.missing, d), c.lacksRoot || d.Boots()
			c.overlaid = c.overlaid || slices.Contains(backing, d.Path)
		}
	}
	slices.SortStableFunc(c.missing, func(a, b Disk) int { return cmp.Compare(a.Volume.Slot, b.Volume.Slot) })
	for _, file := range files {
		switch {
		case slices.ContainsFunc(in.Disks, func(d Disk) bool { return d.Path == file }):
		case strings.EqualFold(path.Ext(file), ".iso"):
		case in.IsOwnFile(file) && !c.overlaid:
			c.own = append(c.own, file)
		default:
			c.foreign = append(c.foreign, file)
		}
	}
	return c
}

// hidesVolume reports whether another file may have replaced a volume: a disk is an overlay on the volume, or there are
// more new files than the guest has lost disks of its own.
func (c diskComparison) hidesVolume(backing []string) bool {
	volumes := slices.DeleteFunc(slices.Clone(c.missing), func(d Disk) bool { return !d.IsVolume() })
	return len(volumes) > 0 && len(c.foreign) > len(c.missing)-len(volumes) ||
		slices.ContainsFunc(volumes, func(d Disk) bool { return slices.Contains(backing, d.Path) })
}

// pairs matches the missing disks with the files that replace them: by name, since libvirt names an overlay after its
// base, and then by position if as many files are left as disks.
func (c diskComparison) pairs(files []string) (all []OtherDisk) {
	files = slices.Clone(files)
	var unnamed []int
	for _, d := range c.missing {
		other, stem := OtherDisk{Recorded: d.Path, Format: d.Format, Overlaid: c.overlaid}, path.Base(d.Path)
		stem = strings.TrimSuffix(stem, path.Ext(stem)) + "."
		at := slices.IndexFunc(files, func(f string) bool { return strings.HasPrefix(path.Base(f), stem) })
		if at >= 0 {
			other.Used = files[at]
			files = slices.Delete(files, at, at+1)
		} else {
			unnamed = append(unnamed, len(all))
		}
		all = append(all, other)
	}
	for i, file := range files {
		if len(files) == len(unnamed) {
			all[unnamed[i]].Used = file
		} else {
			all = append(all, OtherDisk{Used: file})
		}
	}
	return all
}
