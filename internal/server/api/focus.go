package api

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner/drift"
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
func (h *Handler) findFocus(sc scope.Scope, st state.State, desired *spec.Spec, words []string) *focus {
	if len(words) == 0 || len(words) > maxFocusWords {
		return nil
	}
	f, fitted := &focus{has: map[spec.Address]bool{}}, map[string]bool{}
	addHost := func(a spec.Address) {
		if a != "" && !f.has[a] {
			f.has[a], f.hosts = true, append(f.hosts, a)
		}
	}
	var index *nameIndex
	var wanted map[spec.Address]*spec.Instance
	if st.Desired != nil && st.Desired.Spec == desired {
		index, wanted = h.names.get(st), st.Desired.Index.Instances
	} else {
		wanted = spec.ByAddress(desired.Instances)
		index = newNameIndex(st, wanted)
	}
	for _, word := range words {
		pattern := inventory.NewWord(word)
		if b, ok := st.Backups.Get(word); ok { // The ID of a backup stands for its guest.
			pattern = inventory.NewWord(string(b.Instance))
		}
		for _, a := range slices.Concat(index.search(pattern), st.Residents(spec.Address(word))) {
			if names := namesOf(st, wanted, a); (!sc.Selected || sc.Owns(a)) && pattern.MayMean(a, names) {
				fitted[word], f.has[a] = true, true
				addHost(names.Host)
			}
		}
	}
	for tenant, n := range index.counts {
		if !sc.Selected || sc.Includes(tenant) {
			f.omitted += n
		}
	}
	f.omitted -= len(f.has) - len(f.hosts)
	for i := range desired.Hosts {
		for _, word := range words {
			if host := &desired.Hosts[i]; !sc.Confined && (word == host.Name || word == string(host.Address)) {
				fitted[word] = true
				addHost(host.Address)
			}
		}
	}
	if slices.ContainsFunc(words, func(word string) bool { return !fitted[word] }) {
		return nil
	}
	return f
}

// only returns status.Options.Only.
func (f *focus) only() map[spec.Address]bool {
	if f == nil {
		return nil
	}
	return f.has
}

// subjects returns the guests and hosts, in order.
func (f *focus) subjects() []spec.Address { return slices.Sorted(maps.Keys(f.only())) }

// hasGap reports whether a gap is about one of the guests or hosts, or keeps such a host from being drained.
func (f *focus) hasGap(g drift.Gap) bool { return f == nil || f.has[g.Address] || f.has[g.Drains] }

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
