package placement

// Weigher ranks the hosts that passed all filters.
type Weigher struct {
	Name       string
	Multiplier float64 // the default
	// FromZero: the bounds include 0 below, so that norm = raw/max while nothing is negative.
	FromZero bool
	// Applies reports whether the weigher has anything to say about a request: one of a soft policy has only about
	// members of such groups.
	Applies func(r *Request) bool
	Raw     func(f *Fleet, r *Request, i int) float64
}

func always(*Request) bool { return true }

// normalize is Nova's: (w-min)/(max-min), 0 when min = max.
func normalize(w, lo, hi float64) float64 {
	if lo == hi {
		return 0
	}
	return (w - lo) / (hi - lo)
}

// bound lowers lo to 0 where the weigher counts from there.
func (w *Weigher) bound(lo float64) float64 {
	if w.FromZero {
		return min(0, lo)
	}
	return lo
}

// asNova counts a negative amount as none, which is what Nova's minval does: hosts that are more than full are all
// alike. By its own preset novaplan prefers the one that is less so.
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
		softAffinityWeigher(), softAntiAffinityWeigher(), buildFailureWeigher(),
	}
}
