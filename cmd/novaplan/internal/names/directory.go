package names

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Entry is a guest, a host or a volume.
type Entry struct {
	Address  spec.Address
	Name     string
	BootName string // the name that a renamed guest got at its first boot
	Domain   string
	IPs      []string // only for suggestions
	Absent   bool     // a spec has it, but it wasn't created

	origin      origin
	planned     spec.Address // the address that the files give it, or ""
	plannedName string
}

// origin is the first source that has an entry.
type origin int

const (
	inRecord origin = iota
	inFiles
	inPast
)

// at returns the entry's address, or the one that it is to get.
func (e *Entry) at() spec.Address { return cmp.Or(e.Address, e.planned) }

// names returns the names by which a guest is or was known.
func (e *Entry) names() []string {
	return wordSet([]string{e.Name, e.BootName, e.plannedName, e.Domain})
}

// wordSet sorts words, and removes empty and repeated ones.
func wordSet(words []string) []string {
	slices.Sort(words)
	return slices.DeleteFunc(slices.Compact(words), func(s string) bool { return s == "" })
}

// spellings returns the words that stand for an entry, besides its address and without the prefix of its stack. A host
// has only its name, and a volume only its address.
func (e *Entry) spellings() []string {
	if kind := e.at().Kind(); kind == "host" {
		return e.names()
	} else if kind != "instance" {
		return nil
	}
	all := e.names()
	for _, a := range []spec.Address{e.Address, e.planned} {
		short := a.Short()
		all = append(all, short, strings.ReplaceAll(short, `"`, "")) // A shell removes the quotes.
	}
	if stack := e.at().Tenant(); stack != "" && e.Name != "" {
		all = append(all, e.Name+"."+stack) // An inventory of the whole fleet calls it that.
	}
	return wordSet(all)
}

// Directory is the entries of one source, such as the record or a folder.
type Directory struct {
	Entries []Entry
	// Stack is set if a word without a prefix is about the stack Tenant alone. Otherwise it is about all stacks.
	Stack  bool
	Tenant string

	moved      []spec.Moved
	bySpelling map[string][]*Entry
}

// OfSpec returns the guests, hosts and volumes of a spec, which may be nil.
func OfSpec(s *spec.Spec) *Directory {
	if s == nil {
		return nil
	}
	d := &Directory{Stack: true, Tenant: s.TenantName(), moved: s.Moved}
	for b := range (&spec.Spec{Instances: s.Instances, Hosts: s.Hosts, Volumes: s.Volumes}).Heads() {
		d.Entries = append(d.Entries, Entry{Address: b.Address, Name: b.Name})
	}
	return d
}

// OfStatus returns the guests and hosts of a status, whose addresses may lack the prefix of tenant.
func OfStatus(s *wire.Status, tenant string) *Directory {
	d := &Directory{Tenant: tenant}
	for i := range s.Instances {
		in := &s.Instances[i]
		d.Entries = append(d.Entries, Entry{
			Address: spec.Address(in.Address).In(tenant), Name: in.Name, BootName: in.BootName, Domain: in.Domain,
			IPs: in.Addresses, Absent: in.State == "absent",
		})
	}
	d.addHosts(s.Hosts)
	return d
}

// OfOverview returns the guests and hosts of an overview, which lacks the names of the domains that novaplan has made.
func OfOverview(o *wire.Overview) *Directory {
	d := &Directory{}
	for i := range o.Instances {
		in := &o.Instances[i]
		d.Entries = append(d.Entries, Entry{
			Address: spec.Address(in.Address), Name: in.Name, BootName: in.BootName, Domain: in.Domain,
			IPs: in.Addresses, Absent: in.State == "absent",
		})
	}
	d.addHosts(o.Hosts)
	return d
}

func (d *Directory) addHosts(hosts []wire.Host) {
	for i := range hosts {
		d.Entries = append(d.Entries, Entry{Address: spec.Address(hosts[i].Address), Name: hosts[i].Name})
	}
}

// Source returns a source for a directory that is at hand.
func (d *Directory) Source() Source { return func() (*Directory, error) { return d, nil } }

// localWord returns a word without the prefix of a stack.
func localWord(word string) string { return string(spec.Address(word).Local()) }

// sees reports whether an entry is of the stack that a word is about.
func (d *Directory) sees(word string, e *Entry) bool {
	if prefix := spec.Address(word).Tenant(); prefix != "" {
		return e.at().Tenant() == prefix
	}
	return !d.Stack || e.at().Tenant() == d.Tenant || e.at().Kind() == "host"
}

// spelled returns the entries that a word fits, of the first kind that has any.
func (d *Directory) spelled(word string, kinds []string) (found []*Entry) {
	if d.bySpelling == nil {
		d.bySpelling = make(map[string][]*Entry, len(d.Entries))
		for i := range d.Entries {
			for _, s := range d.Entries[i].spellings() {
				d.bySpelling[s] = append(d.bySpelling[s], &d.Entries[i])
			}
		}
	}
	for i := 0; i < len(kinds) && len(found) == 0; i++ {
		for _, e := range d.bySpelling[localWord(word)] {
			if e.at().Kind() == kinds[i] && d.sees(word, e) {
				found = append(found, e)
			}
		}
	}
	return found
}

// covered returns the entries at an address, or in its block or module. Any address but a host's is of one stack.
func (d *Directory) covered(a spec.Address) (found []*Entry) {
	if a.Kind() != "host" {
		a = a.In(d.Tenant)
	}
	for i := range d.Entries {
		if e := &d.Entries[i]; a.Covers(e.Address) || a.Covers(e.planned) && a.Kind() != spec.ModuleKind {
			found = append(found, e)
		}
	}
	return found
}

// distinct leaves out the former guests at the address of an earlier entry, since the word then leads to one address.
func distinct(entries []*Entry) (all []*Entry) {
	seen := map[spec.Address]bool{}
	for _, e := range entries {
		if e.origin != inPast || !seen[e.Address] {
			all = append(all, e)
		}
		seen[e.Address], seen[e.planned] = true, true
	}
	return all
}

// asTyped returns an address without the prefix of the directory's own stack, unless the word has it.
func (d *Directory) asTyped(word string, a spec.Address) spec.Address {
	if spec.Address(word).Tenant() == "" && a.Tenant() == d.Tenant {
		return a.Local()
	}
	return a
}

func (d *Directory) match(word string, e *Entry) Match {
	return Match{
		Address: d.asTyped(word, e.Address), Planned: d.asTyped(word, cmp.Or(e.planned, e.Address)),
		Gone: e.origin == inPast,
	}
}
