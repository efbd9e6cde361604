package sim

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// keepListingAfter is how often the same list is made before it is kept. A command reads a host once or twice, and
// would only lose memory.
const keepListingAfter = 3

// listing remembers the answer to a call that lists a host's domains or a pool's volumes. A server asks for them again
// and again, and all simulated hosts answer under one lock. Every change to what is listed must call forget,
// also one that is replayed.
type listing[T any] struct {
	made  int // how often, since the last change
	items []T
	ready []T // the next answer; see prepareListings
}

func (l *listing[T]) forget() { *l = listing[T]{} }

// get returns the list that list would. pack prepares a list for being kept. The caller may rearrange the result, but
// not change what its elements point to.
func (l *listing[T]) get(list func() []T, pack func([]T)) []T {
	if items := l.ready; items != nil {
		l.ready = nil
		l.made++
		return items
	}
	if l.made < keepListingAfter {
		items := list()
		if l.made++; l.made < keepListingAfter {
			return items
		}
		pack(items)
		l.items = items
	}
	return slices.Clone(l.items)
}

// prepareListings makes a host's first answers ahead, while what was just read of it is in the processor's cache. A
// command loads its copy of the hosts while it still waits for the record; later, its calls would wait for each other.
func (h *host) prepareListings() {
	h.listed.ready = h.describeDomains()
	for _, p := range h.pools {
		p.listed.ready = p.describeVolumes()
	}
}

// packDomains puts the texts that every plan reads side by side, as they would be in a real host's answer.
func packDomains(domains []hypervisor.Domain) {
	var texts []*string
	for i := range domains {
		d := &domains[i]
		texts = append(texts, &d.UUID, (*string)(&d.Power))
		for _, list := range [][]string{d.Disks, d.MACs} {
			for k := range list {
				texts = append(texts, &list[k])
			}
		}
		for k := range d.Plugs {
			texts = append(texts, (*string)(&d.Plugs[k].Kind), &d.Plugs[k].Source)
		}
		if d.Stamp != nil {
			texts = append(texts, &d.Stamp.Cluster, &d.Stamp.Address)
		}
	}
	var all strings.Builder
	for _, text := range texts {
		all.WriteString(*text)
	}
	rest := strings.Clone(all.String()) // without the builder's spare room
	for _, text := range texts {
		*text, rest = rest[:len(*text)], rest[len(*text):]
	}
}

// packVolumes makes each name a part of its path.
func packVolumes(volumes []hypervisor.Volume) {
	for i := range volumes {
		v := &volumes[i]
		v.Name = v.Path[len(v.Path)-len(v.Name):]
	}
}
