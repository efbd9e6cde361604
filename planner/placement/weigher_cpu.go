package placement

// cpuWeigher prefers free vCPUs: total*ratio - used. For a guest with pinned vCPUs it prefers free dedicated CPUs.
func cpuWeigher() Weigher {
	return Weigher{
		Name: "cpu", Multiplier: 1, FromZero: true, Applies: always,
		Raw: func(f *Fleet, r *Request, i int) float64 {
			h := f.Hosts[i]
			if r.Size.PinnedVCPUs > 0 {
				return float64(h.FreeDedicatedCPUs())
			}
			// The conversion prevents a fused multiply-add.
			allowed := float64(float64(h.Limits.VCPUs) * h.Limits.Ratios.CPU)
			return allowed - float64(h.used.VCPUs)
		},
	}
}
