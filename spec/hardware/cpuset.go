package hardware

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MaxCPUs is Linux's limit on the number of CPUs.
const MaxCPUs = 8192

// CPUSet is a set of CPUs or vCPUs, in ascending order.
type CPUSet []int

// NewCPUSet returns the set of the given CPUs, which may be in any order.
func NewCPUSet(cpus ...int) CPUSet { return slices.Compact(slices.Sorted(slices.Values(cpus))) }

// span returns n CPUs from first on.
func span(first, n int) CPUSet {
	var s CPUSet
	for i := range n {
		s = append(s, first+i)
	}
	return s
}

// ParseCPUSet reads Nova's notation, such as "2-7,^4,12". An exclusion applies wherever it stands.
func ParseCPUSet(text string) (CPUSet, error) {
	// Each list counts the ranges that begin at a CPU, less those that end before it, so that long ranges cost nothing.
	var included, excluded []int
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		bounds, excludes := strings.CutPrefix(item, "^")
		low, high, isRange := strings.Cut(bounds, "-")
		if !isRange {
			high = low
		}
		first, errFirst := strconv.Atoi(strings.TrimSpace(low))
		last, errLast := strconv.Atoi(strings.TrimSpace(high))
		if errFirst != nil || errLast != nil || first > last || last >= MaxCPUs {
			return nil, fmt.Errorf(`%q is no number or range from 0 to %d; write a list such as "2-7,^4,12"`,
				item, MaxCPUs-1)
		}
		for len(included) < last+2 {
			included, excluded = append(included, 0), append(excluded, 0)
		}
		steps := included
		if excludes {
			steps = excluded
		}
		steps[first]++
		steps[last+1]--
	}
	var s CPUSet
	in, out := 0, 0
	for cpu := range included {
		if in, out = in+included[cpu], out+excluded[cpu]; in > 0 && out == 0 {
			s = append(s, cpu)
		}
	}
	return s, nil
}

// String returns the notation that Nova and libvirt read, such as "2-3,5-7,12".
func (s CPUSet) String() string {
	var items []string
	for i := 0; i < len(s); i++ {
		first, item := i, strconv.Itoa(s[i])
		for i+1 < len(s) && s[i+1] == s[i]+1 {
			i++
		}
		if i > first {
			item += "-" + strconv.Itoa(s[i])
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// Has reports whether the set holds a CPU.
func (s CPUSet) Has(cpu int) bool {
	_, found := slices.BinarySearch(s, cpu)
	return found
}

// Union returns the CPUs that are in either set.
func (s CPUSet) Union(other CPUSet) CPUSet { return NewCPUSet(slices.Concat(s, other)...) }

// Intersect returns the CPUs that are in both sets.
func (s CPUSet) Intersect(other CPUSet) CPUSet { return filter(s, other.Has) }

// Without returns the CPUs that are not in the other set.
func (s CPUSet) Without(other CPUSet) CPUSet {
	return filter(s, func(cpu int) bool { return !other.Has(cpu) })
}

// filter returns a new list of the elements to keep, or nil.
func filter[T any](all []T, keep func(T) bool) []T {
	var kept []T
	for _, one := range all {
		if keep(one) {
			kept = append(kept, one)
		}
	}
	return kept
}
