package firstspec

import (
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
)

// diskLoad is the bytes of some disks: those that hold data, and those that are only promised.
type diskLoad struct{ written, unwritten int64 }

func (l diskLoad) plus(o diskLoad) diskLoad {
	return diskLoad{l.written + o.written, l.unwritten + o.unwritten}
}

func (l diskLoad) atLeast(o diskLoad) diskLoad {
	return diskLoad{max(l.written, o.written), max(l.unwritten, o.unwritten)}
}

// diskRatio is the least disk_allocation_ratio that a host needs, with the reason.
type diskRatio struct {
	least float64
	why   string
}

// write adds the setting if the default isn't enough. It adds a margin, because the limit falls as the pool fills.
func (r diskRatio) write(t *text) {
	const margin, most = 1.25, 100_000
	if r.least > 1 {
		t.linef("disk_allocation_ratio = %g%s", min(math.Ceil(10*margin*r.least)/10, most), remark(r.why))
	}
}

// fitDiskRatios returns for each host the ratio at which its pools take the thin disks that they have, and their part
// of those of a host that is drained.
func fitDiskRatios(fleet *discover.Fleet) []diskRatio {
	ratios := make([]diskRatio, len(fleet.Hosts))
	for _, f := range fleet.Folders {
		if len(f.Guests) == 0 {
			continue
		}
		own, leaving := measureDisks(f)
		for i, v := range f.Views {
			var there, arriving diskLoad
			for k, other := range f.Views {
				if other.Storage == v.Storage {
					there = there.plus(own[k])
				} else {
					arriving = arriving.atLeast(leaving[k])
				}
			}
			if arriving.written >= v.Size.Available { // No ratio makes room for data.
				arriving = diskLoad{}
			}
			all, free := there.plus(arriving), v.Size.Available-arriving.written
			least := float64(all.unwritten) / float64(max(1, free))
			if free <= v.Size.Capacity/100 || least <= ratios[i].least { // A full pool should accept nothing.
				continue
			}
			when := "already"
			if arriving != (diskLoad{}) {
				when = "after a drain"
			}
			ratios[i] = diskRatio{least, fmt.Sprintf("%s has thin disks of %s %s; 1 is safe",
				f.Path, phrase.Bytes(all.written+all.unwritten), when)}
		}
	}
	return ratios
}

// measureDisks returns, by host, the disks that its guests have in a folder, and the most of them that one other host
// has to take in a drain: an equal part and the largest guest.
func measureDisks(f *discover.Folder) (own, leaving []diskLoad) {
	own, leaving = make([]diskLoad, len(f.Views)), make([]diskLoad, len(f.Views))
	for _, g := range f.Guests {
		i := slices.IndexFunc(f.Views, func(v *discover.View) bool { return v.Host == g.Host })
		var load diskLoad
		for _, d := range g.Found.Disks {
			if discover.Owns(d) && path.Dir(d.Path) == f.Path {
				written := min(f.Views[i].Allocated(d.Path), d.Bytes)
				load = load.plus(diskLoad{written, d.Bytes - written})
			}
		}
		own[i], leaving[i] = own[i].plus(load), leaving[i].atLeast(load)
	}
	others := int64(max(1, len(f.Views)-1))
	for i, all := range own {
		leaving[i].written = min(all.written, leaving[i].written+all.written/others)
		leaving[i].unwritten = min(all.unwritten, leaving[i].unwritten+all.unwritten/others)
	}
	return own, leaving
}
