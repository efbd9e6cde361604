package placement

// diskWeigher prefers free MiB in the pool of the instance's disks. It does not apply to a shared pool, where all hosts
// have the same.
func diskWeigher() Weigher {
	return Weigher{
		Name: "disk", Multiplier: 1, FromZero: true,
		Applies: func(r *Request) bool { return !r.Pool.Shared },
		Raw:     func(f *Fleet, r *Request, i int) float64 { return float64(f.Hosts[i].Pool(r.Pool).free()) },
	}
}
