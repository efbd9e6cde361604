package placement

import "fmt"

// disk passes hosts whose pool for the instance has wanted <= total and total*ratio - used >= wanted, in MiB. wanted is
// root + ephemeral + swap, and state.Room defines the rest. All hosts of a shared pool draw on the same space.
//
// A move wants nothing of a shared pool. In a local pool its disks may exceed the total, but their data must fit.
func disk() Filter {
	promised := capacity("disk", "MiB", diskAmount)
	x := promised
	x.Passes = func(f *Fleet, r *Request, i int) bool {
		return promised.Passes(f, r, i) && r.dataFor(i).Fits(f.Hosts[i])
	}
	x.Why = func(f *Fleet, r *Request, i int) string {
		if part := r.dataFor(i).findExcess(f.Hosts[i]); part != nil {
			return fmt.Sprintf("its disks hold about %d MiB, and pool %s has %d free",
				part.mib, part.pool.Dir(), f.Hosts[i].spaceForData(part.pool))
		}
		return promised.Why(f, r, i)
	}
	x.Lack = func(f *Fleet, r *Request, i int) float64 {
		if part := r.dataFor(i).findExcess(f.Hosts[i]); part != nil {
			return 1 - float64(f.Hosts[i].spaceForData(part.pool))/float64(part.mib)
		}
		return promised.Lack(f, r, i)
	}
	return x
}

func diskAmount(f *Fleet, r *Request, i int) amount {
	wanted := max(0, r.wantedDiskMiB()-r.Replica.KeptMiB(i, r.Pool))
	if r.InPlace || r.Existing && wanted == 0 {
		return amount{}
	}
	p := f.Hosts[i].Pool(r.Pool)
	ratio := p.Room.Ratio(f.Hosts[i].Limits.Ratios.Disk)
	total, allowed := p.Room.TotalMiB, r.allowedMiB(f.Hosts[i], p)
	if r.Returns {
		total = p.Room.Returning().TotalMiB
	}
	if r.Existing {
		total = unlimited
	}
	return amount{wanted: wanted, total: total, used: p.Used(), allowed: allowed, ratio: ratio, pool: p}
}

// allowedMiB returns how much of a host's pool may be allocated with the request's own disks in it.
func (r *Request) allowedMiB(h *Host, p *Pool) int64 {
	if r.Returns {
		return p.Room.Returning().AllowedMiB(h.Limits.Ratios.Disk)
	}
	return p.AllowedMiB
}
