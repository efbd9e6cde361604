package placement

// ramWeigher prefers free physical MiB, the ratio not applied; a negative multiplier stacks. For a guest with huge
// pages it prefers free ones.
func ramWeigher() Weigher {
	return Weigher{
		Name: "ram", Multiplier: 1, FromZero: true, Applies: always,
		Raw: func(f *Fleet, r *Request, i int) float64 {
			if r.Size.HugeMiB > 0 {
				return float64(f.Hosts[i].FreeHugeMiB())
			}
			return float64(f.Hosts[i].Limits.MemoryMiB - f.Hosts[i].used.MemoryMiB)
		},
	}
}
