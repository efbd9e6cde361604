package placement

import "fmt"

// differentHost passes hosts that have no instance named by different_host, and none that names this one in its own.
func differentHost() Filter {
	return Filter{
		Name: "different_host",
		Passes: func(f *Fleet, r *Request, i int) bool {
			return !f.Accompanied(r.DifferentHost, i) && !f.Accompanied(f.hints.differentHostOf[r.Instance], i)
		},
		Why: func(f *Fleet, r *Request, i int) string {
			for _, a := range r.DifferentHost {
				if f.On(a, i) {
					return fmt.Sprintf("wants not to be with %s, which is here", a)
				}
			}
			for _, a := range f.hints.differentHostOf[r.Instance] {
				if f.On(a, i) {
					return fmt.Sprintf("%s, which is here, wants not to be with it", a)
				}
			}
			return ""
		},
	}
}
