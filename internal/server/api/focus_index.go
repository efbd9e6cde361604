package api

import (
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/spec"
)

// nameIndex has all names of all guests in one text. Searching that takes microseconds, where a walk over the record
// and the spec misses the processor's cache at each guest. It is never modified.
type nameIndex struct {
	text   string
	ends   []int // of each guest's part of text
	guests []spec.Address
	counts map[string]int // of the guests, by tenant
}

func newNameIndex(st state.State, wanted map[spec.Address]*spec.Instance) *nameIndex {
	x := &nameIndex{counts: map[string]int{}}
	var text strings.Builder
	add := func(a spec.Address) {
		names := namesOf(st, wanted, a)
		for _, name := range []string{string(a), names.Domain, string(names.Host)} {
			text.WriteString(name + "\n")
		}
		for _, name := range slices.Compact([]string{names.Wanted, names.InForce, names.Boot}) {
			text.WriteString(name + "." + a.Tenant() + "\n")
		}
		x.ends, x.guests = append(x.ends, text.Len()), append(x.guests, a)
		x.counts[a.Tenant()]++
	}
	for a := range wanted {
		add(a)
	}
	for _, in := range st.Instances.All() {
		if wanted[in.Address] == nil {
			add(in.Address)
		}
	}
	for a := range st.Shelved.All() {
		if _, placed := st.Instances.Get(a); !placed && wanted[spec.Address(a)] == nil {
			add(spec.Address(a))
		}
	}
	x.text = text.String()
	return x
}

// namesOf returns the names that the wanted blocks, the applied spec and the record have for a guest.
func namesOf(st state.State, wanted map[spec.Address]*spec.Instance, a spec.Address) (names inventory.Names) {
	if want := wanted[a]; want != nil {
		names.Wanted = want.Name
	}
	names.InForce = names.Wanted
	if st.Desired != nil && st.Desired.Index.Instances[a] != nil {
		names.InForce = st.Desired.Index.Instances[a].Name
	}
	if in, ok := st.Instances.Get(string(a)); ok {
		names.Boot, names.Domain, names.Host = in.Name, in.Domain, in.Host
	} else if s, ok := st.Shelved.Get(string(a)); ok {
		names.Boot, names.Domain, names.Host = s.Instance.Name, s.Instance.Domain, s.Instance.Host
	}
	return names
}

// search returns the guests that a word may stand for, and some others.
func (x *nameIndex) search(word inventory.Word) (found []spec.Address) {
	for from := 0; from < len(x.text); {
		at := strings.Index(x.text[from:], word.Head)
		if at < 0 {
			break
		}
		next := from + at + len(word.Head)
		if word.IsPlain && next < len(x.text) && unicode.IsDigit(rune(x.text[next])) {
			from += at + 1 // web-1 is the beginning of a tenth of all names.
			continue
		}
		i, _ := slices.BinarySearch(x.ends, from+at+1)
		found, from = append(found, x.guests[i]), x.ends[i]
	}
	return found
}

// nameCache keeps the nameIndex of the applied spec for as long as no guest comes, goes or gets another name. Its hosts
// may be outdated.
type nameCache struct {
	mu    sync.Mutex
	index *nameIndex
	of    state.State
}

func (c *nameCache) get(st state.State) *nameIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.index == nil || !hasSameNames(c.of, st) {
		c.index = newNameIndex(st, st.Desired.Index.Instances)
	}
	c.of = state.State{Desired: st.Desired, Instances: st.Instances, Shelved: st.Shelved}
	return c.index
}

func hasSameNames(was, now state.State) bool {
	if was.Desired != now.Desired || was.Instances.Len() != now.Instances.Len() || was.Shelved != now.Shelved {
		return false
	}
	for a, in := range state.Changed(was.Instances, now.Instances) {
		if old, ok := was.Instances.Get(a); !ok || old.Name != in.Name || old.Domain != in.Domain {
			return false
		}
	}
	return true
}
