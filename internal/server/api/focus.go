package api

import (
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
)

// AboutParams are the headers of the routes that describe the whole fleet. The type is exported for the same reason as
// ReadParams.
type AboutParams struct {
	About string `header:"Novaplan-About" maxLength:"4096" doc:"the guests that are needed, such as db,web-1; by default all"`
}

// words returns the words of the header, or nil if one is malformed.
func (p *AboutParams) words() (words []string) {
	for escaped := range strings.SplitSeq(p.About, ",") {
		word, err := url.QueryUnescape(escaped)
		if err != nil || word == "" {
			return nil
		}
		words = append(words, word)
	}
	return words
}

// focus is the part of a fleet that a request needs. A nil focus is the whole fleet.
type focus struct {
	has     map[spec.Address]bool // instances and hosts
	hosts   []spec.Address
	omitted int // the other instances that the caller may see
}

// maxFocusWords bounds the work of findFocus.
const maxFocusWords = 64

// findFocus returns the guests and hosts that words may stand for, in a spec or in the record. It returns nil if a word
// fits none, because the caller then wants to suggest another.
func findFocus(sc scope.Scope, st state.State, desired *spec.Spec, words []string) *focus {
	if len(words) == 0 || len(words) > maxFocusWords {
		return nil
	}
	f, fitted := &focus{has: map[spec.Address]bool{}}, map[string]bool{}
	addHost := func(a spec.Address) {
		if a != "" && !f.has[a] {
			f.has[a], f.hosts = true, append(f.hosts, a)
		}
	}
	patterns := make([]inventory.Word, len(words))
	for i, word := range words {
		patterns[i] = inventory.NewWord(word)
	}
	for a, guest := range knownGuests(st, desired) {
		if sc.Selected && !sc.Owns(a) {
			continue
		}
		f.omitted++
		for i := range patterns {
			if patterns[i].MayMean(a, guest) {
				fitted[words[i]], f.has[a] = true, true
				addHost(guest.Host)
			}
		}
	}
	f.omitted -= len(f.has) - len(f.hosts)
	for i := range desired.Hosts {
		for _, word := range words {
			if h := &desired.Hosts[i]; !sc.Confined && (word == h.Name || word == string(h.Address)) {
				fitted[word] = true
				addHost(h.Address)
			}
		}
	}
	if slices.ContainsFunc(words, func(word string) bool { return !fitted[word] }) {
		return nil
	}
	return f
}

// knownGuests yields each guest of a spec or of the record once.
func knownGuests(st state.State, desired *spec.Spec) iter.Seq2[spec.Address, inventory.Names] {
	return func(yield func(spec.Address, inventory.Names) bool) {
		wanted := st.Desired
		if wanted == nil || wanted.Spec != desired {
			wanted = &state.Desired{Index: spec.NewIndex(desired)}
		}
		namesOf := func(a spec.Address, in *state.Instance) (names inventory.Names) {
			if want := wanted.Index.Instances[a]; want != nil {
				names.Wanted, names.InForce = want.Name, want.Name
			}
			if st.Desired != nil && st.Desired != wanted && st.Desired.Index.Instances[a] != nil {
				names.InForce = st.Desired.Index.Instances[a].Name
			}
			if in != nil {
				names.Boot, names.Domain, names.Host = in.Name, in.Domain, in.Host
			}
			return names
		}
		declared := 0
		for _, in := range st.Instances.All() {
			names := namesOf(in.Address, in)
			if names.Wanted != "" {
				declared++
			}
			if !yield(in.Address, names) {
				return
			}
		}
		for _, s := range st.Shelved.All() {
			a := s.Instance.Address
			if _, placed := st.Instances.Get(string(a)); !placed && !yield(a, namesOf(a, &s.Instance)) {
				return
			}
		}
		for i := 0; declared < len(desired.Instances) && i < len(desired.Instances); i++ {
			a := desired.Instances[i].Address
			_, placed := st.Instances.Get(string(a))
			if _, shelved := st.Shelved.Get(string(a)); !placed && !shelved && !yield(a, namesOf(a, nil)) {
				return
			}
		}
	}
}

// only returns status.Options.Only.
func (f *focus) only() map[spec.Address]bool {
	if f == nil {
		return nil
	}
	return f.has
}

// neighbours returns the guests, and the others of their hosts, because a drain is planned for a whole host.
func (f *focus) neighbours(st state.State) (all []spec.Address) {
	if f == nil {
		return nil
	}
	for _, host := range f.hosts {
		all = append(all, st.Residents(host)...)
	}
	return slices.AppendSeq(all, maps.Keys(f.has))
}
