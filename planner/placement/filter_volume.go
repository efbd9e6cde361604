package placement

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Volume is what a volume that an instance is to have asks of its host.
type Volume struct {
	Address spec.Address
	Host    spec.Address // where it is, when it can be nowhere else; "" for anywhere
	Pool    state.Pool
	MiB     int64 // that its pool must have for it still; 0 when it is there
}

// volumes passes hosts that have the instance's volumes, or room for those that are still to be made.
func volumes() Filter {
	return Filter{
		Name:   "volume",
		Passes: func(f *Fleet, r *Request, i int) bool { return lackingVolume(f, r, i) == "" },
		Why:    lackingVolume,
	}
}

func lackingVolume(f *Fleet, r *Request, i int) string {
	if len(r.Volumes) == 0 {
		return ""
	}
	wanted := map[string]int64{r.Pool.Dir(): r.Size.TotalDiskMiB()}
	for _, v := range r.Volumes {
		if v.Host != "" && v.Host != f.Hosts[i].Address {
			return fmt.Sprintf("%s is in a local pool of %s", v.Address, f.nameOf(v.Host))
		}
		if v.MiB == 0 {
			continue
		}
		p := f.Hosts[i].Pool(v.Pool)
		wanted[p.Path] += v.MiB
		if left := p.AllowedMiB - p.Used(); wanted[p.Path] > left {
			return fmt.Sprintf("wants %d MiB for %s, %d of %d left in pool %s",
				v.MiB, v.Address, max(0, left-wanted[p.Path]+v.MiB), p.AllowedMiB, p.Path)
		}
	}
	return ""
}

func (f *Fleet) nameOf(host spec.Address) string {
	if i := f.Find(host); i >= 0 {
		return f.Hosts[i].Name
	}
	return host.Short()
}

// Hold takes space of a pool of host i for a volume.
func (f *Fleet) Hold(i int, pool state.Pool, mib int64) {
	*f.Hosts[i].Pool(pool).used += mib
	f.changes = append(f.changes, int32(i))
}
