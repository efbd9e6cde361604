package placement

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Volume is the constraint that one of an instance's volumes puts on its host.
type Volume struct {
	Address spec.Address
	Host    spec.Address // the host of an existing local volume, or ""
	Pool    state.Pool
	MiB     int64 // the space needed to create it or to bring it along; 0 if it stays where it is
}

// CarriedVolumes is the local volumes that travel with an instance.
type CarriedVolumes struct{ Volumes []Volume }

// Fits reports whether a host has room for the volumes beside the disks of o. A nil l fits everywhere.
func (l *CarriedVolumes) Fits(h *Host, o Occupant) bool {
	if l == nil {
		return true
	}
	wanted := map[string]int64{o.Pool.Dir(): o.Size.TotalDiskMiB()}
	for _, v := range l.Volumes {
		p := h.Pool(v.Pool)
		wanted[p.Path] += v.MiB
		if wanted[p.Path] > p.AllowedMiB-p.Used() {
			return false
		}
	}
	return true
}

// volumes passes hosts that have the instance's volumes, or room for those that are still to be made or brought.
func volumes() Filter {
	return Filter{
		Name:   "volume",
		Passes: func(f *Fleet, r *Request, i int) bool { return unmetVolume(f, r, i) == "" },
		Why:    unmetVolume,
	}
}

func unmetVolume(f *Fleet, r *Request, i int) string {
	if len(r.Volumes) == 0 {
		return ""
	}
	wanted := map[string]int64{r.Pool.Dir(): r.wantedDiskMiB()}
	for _, v := range r.Volumes {
		if v.Host != "" && v.Host != f.Hosts[i].Address {
			return fmt.Sprintf("%s is in a local pool of %s", v.Address, f.nameOf(v.Host))
		}
		if v.MiB == 0 {
			continue
		}
		p := f.Hosts[i].Pool(v.Pool)
		wanted[p.Path] += v.MiB
		if left := max(0, p.AllowedMiB-p.Used()) + r.Replica.KeptMiB(i, v.Pool); wanted[p.Path] > left {
			return fmt.Sprintf("wants %d MiB for %s, %d of %d left in pool %s%s",
				v.MiB, v.Address, max(0, left-wanted[p.Path]+v.MiB), p.AllowedMiB, p.Path, p.Room.Advice())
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
