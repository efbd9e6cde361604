package placement

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// sameHost passes hosts that have one of the instances named by same_host, as in Nova; when all of them are nowhere
// yet, it leaves no host. An instance that others want to be with goes where these are.
func sameHost() Filter {
	return Filter{
		Name: "same_host", Company: true,
		Passes: func(f *Fleet, r *Request, i int) bool {
			return (len(r.SameHost) == 0 || f.Accompanied(r.SameHost, i)) && f.strandedFollower(r, i) == ""
		},
		Why: func(f *Fleet, r *Request, i int) string {
			if len(r.SameHost) > 0 && !f.Accompanied(r.SameHost, i) {
				return f.describeSameHost(r.SameHost)
			}
			a := f.strandedFollower(r, i)
			return fmt.Sprintf("%s, which is on %s, wants to be with it", a, f.Hosts[f.Places(a)[0]].Name)
		},
	}
}

// describeSameHost names the host of the first wanted instance that has one.
func (f *Fleet) describeSameHost(wanted []spec.Address) string {
	for _, a := range wanted {
		if at := f.Places(a); len(at) > 0 {
			return fmt.Sprintf("wants to be with %s, which is on %s", a, f.Hosts[at[0]].Name)
		}
	}
	return fmt.Sprintf("wants to be with %s, which is nowhere", wanted[0])
}
