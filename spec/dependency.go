package spec

import (
	"slices"
	"strings"
)

// Dependency is one value of depends_on, with the instances that have it. A reference to a block is stored as one to
// each of its elements, so a walk over each instance's own list would cost the product of two blocks.
type Dependency struct {
	On []Address
	By []*Instance
}

// Dependencies returns the distinct values of depends_on, in the order of their first use.
func (s *Spec) Dependencies() (all []*Dependency) {
	byValue := map[string]*Dependency{}
	var last *Dependency
	for i := range s.Instances {
		in := &s.Instances[i]
		if len(in.DependsOn) == 0 {
			continue
		}
		if last == nil || !SameList(last.By[len(last.By)-1].DependsOn, in.DependsOn) {
			var key strings.Builder
			for _, a := range in.DependsOn {
				key.WriteString(string(a))
				key.WriteByte('\n')
			}
			if last = byValue[key.String()]; last == nil {
				last = &Dependency{On: in.DependsOn}
				byValue[key.String()], all = last, append(all, last)
			}
		}
		last.By = append(last.By, in)
	}
	return all
}

// ByDependent returns each instance's dependency.
func ByDependent(all []*Dependency) map[Address]*Dependency {
	of := map[Address]*Dependency{}
	for _, d := range all {
		for _, in := range d.By {
			of[in.Address] = d
		}
	}
	return of
}

// SameList is slices.Equal, but answers at once for a list that the elements of a block share.
func SameList(a, b []Address) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}
