package placement

// disk passes hosts whose pool for the instance has wanted <= total and total*ratio - used >= wanted, in MiB. wanted is
// root + ephemeral + swap, and state.Room defines the rest. All hosts of a shared pool draw on the same space.
func disk() Filter {
	return capacity("disk", "MiB", func(f *Fleet, r *Request, i int) amount {
		p, wanted, ratio := f.Hosts[i].Pool(r.Pool), r.Size.TotalDiskMiB(), f.Hosts[i].Limits.Ratios.Disk
		ratio = p.Room.Ratio(ratio)
		total, allowed := p.Room.TotalMiB, p.AllowedMiB
		if r.Returns {
			room := p.Room.Returning()
			total, allowed = room.TotalMiB, room.AllowedMiB(ratio)
		}
		return amount{wanted: wanted, total: total, used: p.Used(), allowed: allowed, ratio: ratio, pool: p}
	})
}
