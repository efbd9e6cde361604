package placement

import "github.com/novaplan/novaplan/spec"

// Prefer returns the ordinal of host if it passes every filter for r, and serves r's soft group no worse than best, the
// result of Pick. Otherwise it returns best.
func (x *Index) Prefer(r *Request, host spec.Address, best int) int {
	at := x.fleet.Find(host)
	if at < 0 || best < 0 || !passes(x.static, x.fleet, r, at) || !passes(x.dynamic, x.fleet, r, at) {
		return best
	}
	if g := r.Group; g != nil {
		more := x.fleet.Members(g.Address, at) - x.fleet.Members(g.Address, best)
		if g.Policy == spec.SoftAntiAffinity && more > 0 || g.Policy == spec.SoftAffinity && more < 0 {
			return best
		}
	}
	return at
}
