// Package listing keeps the answers of simulated hosts to calls that list their domains or volumes. Begin with Cache.
package listing

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// KeepAfter is how often the same list is made before it is kept. A command reads a host once or twice, and
// would only lose memory.
const KeepAfter = 3

// Cache remembers the answer to a call that lists a host's domains or a pool's volumes. A server asks for them again
// and again, and all simulated hosts answer under one lock. Every change to what is listed must call Forget,
// also one that is replayed.
type Cache[T any] struct {
	made  int // how often, since the last change
	items []T
}

// Forget drops the list.
func (l *Cache[T]) Forget() { *l = Cache[T]{} }

// Get returns the list that list would. pack prepares a list for being kept. The caller may rearrange the result, but
// not change what its elements point to.
func (l *Cache[T]) Get(list func() []T, pack func([]T)) []T {
	if l.made < KeepAfter {
		items := list()
		if l.made++; l.made < KeepAfter {
			return items
		}
		pack(items)
		l.items = items
	}
	return slices.Clone(l.items)
}

// PackDomains puts the texts that every plan reads side by side, as they would be in a real host's answer.
func PackDomains(domains []hypervisor.Domain) {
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

// PackVolumes makes each name a part of its path.
func PackVolumes(volumes []hypervisor.Volume) {
	for i := range volumes {
		v := &volumes[i]
		v.Name = v.Path[len(v.Path)-len(v.Name):]
	}
}
