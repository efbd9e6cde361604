package transfer

import (
	"iter"
	"testing"
)

// allFacts yields every combination of facts that a request can have.
func allFacts() iter.Seq[Facts] {
	ends := []End{{true, "qcow2"}, {true, "raw"}, {false, "raw"}}
	return func(yield func(Facts) bool) {
		for n := range len(ends) * len(ends) * 3 * 5 * 128 {
			next := func(choices int) (i int) {
				i, n = n%choices, n/choices
				return i
			}
			f := Facts{
				From: ends[next(3)], To: ends[next(3)], Reach: Reach(next(3)), Shape: Shape(next(5)),
				OnHost: next(2) == 1, Exact: next(2) == 1, Small: next(2) == 1, MayLoad: next(2) == 1,
				NeedsSHA256: next(2) == 1, Long: next(2) == 1,
			}
			f.AtController = f.Shape == FullBackup || f.Shape == Increments
			if (f.OnHost || f.AtController) && (f.Shape == Standalone || f.From == ends[0]) && !yield(f) {
				return
			}
		}
	}
}

// data is what a volume or a temporary file holds at one point of a route.
type data struct {
	End
	shape Shape
}

// follow plays the legs of a route as hosts would, and says what is wrong with it.
func follow(f Facts, r Route) string {
	now := data{f.From, f.Shape}
	switch readsStored := r.Carrier == Load || r.Carrier == Upload; {
	case readsStored && (!f.AtController || r.Pack), !readsStored && !f.OnHost:
		return "nobody can read the source in that way"
	case r.Carrier == Load && (!f.MayLoad || r.Convert):
		return "it uses an ability that is missing"
	case r.Carrier == Load:
		return ""
	case r.Carrier == NoCarrier && (f.Reach == Apart || !r.Convert || r.Pack):
		return "the data doesn't get to the target"
	case r.Carrier == NoCarrier:
		return ""
	}
	if r.Pack {
		now = data{End{true, "qcow2"}, Standalone}
	}
	landing := f.To
	if r.Convert {
		landing = End{true, "qcow2"}
	}
	switch {
	case now.Format != landing.Format:
		return "bytes of one format land in a volume of another"
	case r.Carrier == Send && !(now.IsFile && landing.IsFile):
		return "SendVolume takes only files"
	case now.shape == Chain, now.shape == Overlay && (r.Convert || !f.To.IsFile):
		return "the copy lacks its backing files"
	case now.shape == Increments && !r.Convert:
		return "the increments aren't merged"
	}
	return ""
}

func TestEveryRouteArrives(t *testing.T) {
	count, routes := 0, map[Route]bool{}
	for f := range allFacts() {
		r := Choose(f)
		if wrong := follow(f, r); wrong != "" {
			t.Errorf("%+v takes %+v: %s", f, r, wrong)
		}
		count, routes[r] = count+1, true
	}
	if count < 1000 || len(routes) < 15 {
		t.Errorf("only %d cases with %d routes were tried", count, len(routes))
	}
}

func TestEveryRouteIsSparing(t *testing.T) {
	for f := range allFacts() {
		r := Choose(f)
		areFiles := f.From.IsFile && f.To.IsFile
		passesController := r.Carrier != NoCarrier && r.Carrier != Send
		hasTemporaryFiles := r.Pack || r.Convert && r.Carrier != NoCarrier
		check := func(holds bool, rule string) {
			if !holds {
				t.Errorf("%+v takes %+v, although %s", f, r, rule)
			}
		}
		if f.OnHost && !f.Small && !f.Long && (f.Reach != Apart || areFiles && !f.NeedsSHA256) {
			check(!passesController, "the hosts can copy it")
		}
		if f.OnHost && !f.Small {
			check(passesController == (r.Detour != ""), "exactly the copies through the controller have a reason")
		}
		if f.OnHost && f.Reach != Apart {
			check(!hasTemporaryFiles, "one host reaches both ends")
		}
		if f.AtController && f.MayLoad && !f.To.IsFile {
			check(!hasTemporaryFiles, "a backup must not fill a host's system disk")
		}
		if f.Exact && areFiles && f.From.Format == "qcow2" && f.To.Format == "qcow2" && f.Shape <= Overlay {
			check(r.KeepsBytes(), "snapshots and bitmaps inside the file must stay")
		}
		if r.Carrier == Send && f.Reach == Apart { // A refused send falls back to the relay in the middle of the route.
			f.Small = true
			relayed := Choose(f)
			check(relayed.Carrier == Relay && relayed.Pack == r.Pack && relayed.Convert == r.Convert,
				"the relay must fit the same legs")
		}
	}
}
