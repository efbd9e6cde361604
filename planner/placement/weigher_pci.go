package placement

// pciWeigher avoids hosts with free PCI devices. That keeps their room for the guests that need one, and stacks those.
func pciWeigher() Weigher {
	const plenty = 99 // as in Nova
	return Weigher{
		Name: "pci", Multiplier: 1,
		Applies: func(r *Request) bool { return r.SparesDevices },
		Raw: func(f *Fleet, _ *Request, i int) float64 {
			return float64(-min(plenty, f.Hosts[i].stock.free(devices)))
		},
	}
}
