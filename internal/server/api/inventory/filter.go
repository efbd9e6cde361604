package inventory

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Filter selects instances. An instance must pass each list that isn't empty: by matching one of its patterns, and none
// of those that begin with "!". Of Labels it must match all. Patterns may have the wildcards of path.Match.
type Filter struct {
	Guests   []string // names, or addresses of instances, blocks, modules and hosts
	Modules  []string // addresses, which may omit "module."
	Hosts    []string // names or addresses
	Zones    []string
	States   []string
	Flavors  []string // labels or addresses, like Images and Networks
	Images   []string
	Networks []string
	Labels   []string // KEY or KEY=VALUE, of the instance's metadata

	// Resolved has the one guest, by its full address, that a word of Guests is known to stand for.
	Resolved map[string]string
}

// IsZero reports whether the filter selects everything.
func (f *Filter) IsZero() bool {
	return len(slices.Concat(
		f.Guests, f.Modules, f.Hosts, f.Zones, f.States, f.Flavors, f.Images, f.Networks, f.Labels)) == 0
}

// Select returns the instances of a status that pass the filter.
func (f *Filter) Select(s *wire.Status) []wire.Instance {
	zones, selected := zonesOf(s), []wire.Instance{}
	for i := range s.Instances {
		if in := &s.Instances[i]; f.matches(in, zones[in.Host]) {
			selected = append(selected, *in)
		}
	}
	return selected
}

func zonesOf(s *wire.Status) map[string]string {
	zones := make(map[string]string, len(s.Hosts))
	for i := range s.Hosts {
		zones[s.Hosts[i].Address] = s.Hosts[i].Zone
	}
	return zones
}

func (f *Filter) matches(in *wire.Instance, zone string) bool {
	return passes(f.Guests, func(p string) bool { return f.isGuest(p, in) }) &&
		passes(f.Modules, func(p string) bool { return isInModule(p, spec.Address(in.Address)) }) &&
		passes(f.Hosts, func(p string) bool { return like(p, in.HostName) || p == in.Host }) &&
		passes(f.Zones, func(p string) bool { return like(p, zone) }) &&
		passes(f.States, func(p string) bool { return like(p, in.State) }) &&
		passes(f.Flavors, func(p string) bool { return isBlock(p, in.Flavor) }) &&
		passes(f.Images, func(p string) bool { return isBlock(p, in.Image) }) &&
		passes(f.Networks, func(p string) bool {
			return slices.ContainsFunc(in.NICs, func(n wire.NIC) bool { return isBlock(p, n.Network) })
		}) &&
		!slices.ContainsFunc(f.Labels, func(p string) bool {
			return !passes([]string{p}, func(p string) bool { return hasLabel(p, in.Metadata) })
		})
}

// passes reports whether something matches one of the plain patterns, if there are any, and no negated one.
func passes(patterns []string, matches func(pattern string) bool) bool {
	wanted, found := false, false
	for _, p := range patterns {
		if p, negated := strings.CutPrefix(p, "!"); !negated {
			wanted, found = true, found || matches(p)
		} else if matches(p) {
			return false
		}
	}
	return found || !wanted
}

// like reports whether a pattern matches a text. An empty text is one that isn't there, which even "*" doesn't match.
func like(pattern, text string) bool {
	matched, _ := path.Match(pattern, text) // A malformed pattern stands for itself.
	return text != "" && (matched || pattern == text)
}

func (f *Filter) isGuest(word string, in *wire.Instance) bool {
	if address, ok := f.Resolved[word]; ok {
		return address == in.Address
	}
	return IsGuest(word, in)
}

// IsGuest reports whether a pattern of Filter.Guests matches an instance. Without a prefix it is about any stack.
func IsGuest(pattern string, in *wire.Instance) bool {
	p, a := spec.Address(pattern), spec.Address(in.Address)
	word := string(p.Local())
	return word != "" && (p.Tenant() == "" || p.Tenant() == a.Tenant()) &&
		(like(word, in.Name) || word == in.BootName || word == in.Domain || word == a.Short() || pattern == in.Host ||
			strings.ContainsAny(pattern, ".[") && p.Local().Covers(a.Local()))
}

// Names are those by which a command may know a guest, beside its address. Each may be empty.
type Names struct {
	Wanted, InForce, Boot, Domain string
	Host                          spec.Address
}

// Word is a name, a pattern or an address on a command line.
type Word struct {
	text string
	// Head is its plain beginning. A guest that it stands for has that in its address, in one of its Names, or in such
	// a name followed by a dot and its tenant.
	Head    string
	IsPlain bool // Head is all of it
}

// NewWord prepares a word for comparisons with the guests of a whole fleet.
func NewWord(text string) Word {
	local := string(spec.Address(text).Local())
	if end := strings.IndexAny(local, `[*?\`); end >= 0 {
		return Word{text, local[:end], false}
	}
	return Word{text, local, true}
}

// MayMean reports whether any command may take the word for a guest: as a pattern, or as one of its spellings.
func (w Word) MayMean(a spec.Address, n Names) bool {
	in := wire.Instance{Address: string(a), BootName: n.Boot, Domain: n.Domain, Host: string(n.Host)}
	local := string(spec.Address(w.text).Local())
	for _, in.Name = range slices.Compact([]string{n.Wanted, n.InForce, n.Boot}) {
		if IsGuest(w.text, &in) || local == in.Name+"."+a.Tenant() {
			return true
		}
	}
	return local == strings.ReplaceAll(a.Short(), `"`, "") || local == strings.ReplaceAll(string(a.Local()), `"`, "")
}

func isInModule(pattern string, a spec.Address) bool {
	for module := range a.Modules() {
		if isBlock(pattern, string(module)) || like(pattern, module.Short()) {
			return true
		}
	}
	return false
}

// isBlock reports whether a pattern matches an address, with or without its prefix and kind.
func isBlock(pattern, address string) bool {
	a := spec.Address(address)
	return address != "" && (pattern == address || pattern == string(a.Local()) || like(pattern, a.DefaultName()))
}

func hasLabel(pattern string, labels map[string]string) bool {
	key, want, hasValue := strings.Cut(pattern, "=")
	value, has := labels[key]
	return has && (!hasValue || want == value || like(want, value))
}

// Narrow reduces a status to the instances that pass the filter, to their hosts and the hosts that it names, and to
// what the status says about these.
func (f *Filter) Narrow(s *wire.Status) {
	if f.IsZero() {
		return
	}
	s.Instances = f.Select(s)
	kept := map[string]bool{}
	for i := range s.Instances {
		kept[s.Instances[i].Host] = true
	}
	for i := range s.Hosts {
		h := &s.Hosts[i]
		kept[h.Address] = kept[h.Address] || slices.Contains(f.Guests, h.Address) ||
			len(f.Hosts) > 0 && passes(f.Hosts, func(p string) bool { return like(p, h.Name) || p == h.Address })
	}
	s.Hosts = keep(s.Hosts, kept, func(h *wire.Host) string { return h.Address })
	s.Backups = keep(s.Backups, KeepRelated(s), func(b *wire.Backup) string { return b.Instance })
}

// KeepRelated reduces a status to what it says about its instances, their volumes and its hosts, and returns their
// addresses. It leaves the backups, some of which may be those of a former guest with the same name.
func KeepRelated(s *wire.Status) (kept map[string]bool) {
	kept = map[string]bool{}
	for i := range s.Instances {
		kept[s.Instances[i].Address], kept[s.Instances[i].Host] = true, true
	}
	for i := range s.Hosts {
		kept[s.Hosts[i].Address] = true
	}
	delete(kept, "")
	s.Volumes = keep(s.Volumes, kept, func(v *wire.Volume) string { return v.Instance })
	for i := range s.Volumes {
		kept[s.Volumes[i].Address] = true
	}
	s.Pending = keep(s.Pending, kept, func(p *wire.Pending) string { return cmp.Or(p.Instance, p.Volume) })
	s.Trash = keep(s.Trash, kept, func(t *wire.Trash) string { return t.Instance })
	s.Snapshots = keep(s.Snapshots, kept, func(d *wire.DiskSnapshot) string { return cmp.Or(d.Instance, d.Volume) })
	s.BackupProblems = keep(s.BackupProblems, kept, func(p *wire.BackupProblem) string { return p.Instance })
	s.RestoreProblems = keep(s.RestoreProblems, kept, func(p *wire.BackupProblem) string { return p.Instance })
	s.NextBackups = keep(s.NextBackups, kept, func(n *wire.NextBackup) string { return n.Of })
	s.Attention = slices.DeleteFunc(s.Attention, func(a wire.Attention) bool {
		_, err := spec.ParseAddress(a.Subject) // What is about a server or the whole fleet concerns every guest.
		return err == nil && !kept[a.Subject]
	})
	if s.Keeping != nil {
		s.Keeping.Drift = keep(s.Keeping.Drift, kept, func(d *wire.Drift) string { return d.Address })
	}
	return kept
}

func keep[T any](rows []T, kept map[string]bool, address func(*T) string) []T {
	return slices.DeleteFunc(rows, func(row T) bool { return !kept[address(&row)] })
}
