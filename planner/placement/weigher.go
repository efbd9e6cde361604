package placement

// Weigher ranks the hosts that passed all filters.
type Weigher struct {
	Name       string
	Multiplier float64 // the default
	// FromZero extends the lower bound to 0, so that norm = raw/max unless a value is negative.
	FromZero bool
	// Applies reports whether the weigher is used for a request. That of a soft policy, for example, applies only to
	// instances in such a group.
	Applies func(r *Request) bool
	Raw     func(f *Fleet, r *Request, i int) float64
}

// DecisiveMultiplier lets the weigher of a soft group outweigh all default weighers but build_failure.
const DecisiveMultiplier = 100

func always(*Request) bool { return true }

// normalize is Nova's: (w-min)/(max-min), 0 when min = max.
func normalize(w, lo, hi float64) float64 {
	if lo == hi {
		return 0
	}
	return (w - lo) / (hi - lo)
}

// lowerBound lowers lo to 0 where the weigher counts from there.
func (w *Weigher) lowerBound(lo float64) float64 {
	if w.FromZero {
		return min(0, lo)
	}
	return lo
}

// asNova returns the weigher with negative values raised to 0, like Nova's minval, so that all overcommitted hosts
// weigh the same. novaplan's own preset prefers the less overcommitted one.
func (w Weigher) asNova() Weigher {
	if raw := w.Raw; w.FromZero {
		w.Raw = func(f *Fleet, r *Request, i int) float64 { return max(0, raw(f, r, i)) }
	}
	return w
}

// WeigherNames lists the weighers that a scheduler block may give a multiplier.
func WeigherNames() []string {
	var names []string
	for _, w := range allWeighers() {
		names = append(names, w.Name)
	}
	return names
}

func allWeighers() []Weigher {
	return []Weigher{
		ramWeigher(), cpuWeigher(), diskWeigher(), ioOpsWeigher(),
		softAffinityWeigher(), softAntiAffinityWeigher(), buildFailureWeigher(), pciWeigher(),
	}
}
