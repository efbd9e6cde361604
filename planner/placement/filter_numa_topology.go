package placement

import "cmp"

// numaTopology passes hosts whose cells have the CPUs, memory and huge pages for an instance, near to its devices.
func numaTopology() Filter {
	return Filter{
		Name: "numa_topology",
		Passes: func(f *Fleet, r *Request, i int) bool {
			return r.Demand == nil || hasHardware(f, r, i) || lacksDevices(f, r, i)
		},
		Why: describeHardwareLack,
	}
}

func hasHardware(f *Fleet, r *Request, i int) bool {
	s := f.Hosts[i].stock
	return !s.isShort(r.Demand) && s.lack(&holder{open: r.Demand}) == ""
}

// describeHardwareLack speaks of the request itself if it can, whichever demand a packing fails at.
func describeHardwareLack(f *Fleet, r *Request, i int) string {
	s := f.Hosts[i].stock
	if s == nil {
		return unknownTopology
	}
	_, why := r.Demand.fit(s, s.taken())
	return cmp.Or(why, "no way was found to fit it beside the other guests that the plan puts there")
}
