// Package names turns the words of a command line into addresses. Every command goes by the rule of [Resolver].
package names

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
)

// blockKinds are the words with which an address can begin.
var blockKinds = []string{
	"aggregate", "backup", "backup_key", "bucket", "check", "flavor", "host", "image", "instance", "keypair", "module",
	"network", "pool", "quota", "security_group", "server_group", "snapshot", "volume", "zone",
}

// IsAddress reports whether a word is meant as an address, even if it is malformed. A name may have dots, so db.example
// is none.
func IsAddress(word string) bool {
	local := string(spec.Address(word).Local())
	end := strings.IndexAny(local, ".[")
	return end > 0 && slices.Contains(blockKinds, local[:end])
}

// ParseAddress parses an address as people type it: without the quotes that a shell removes, or with the [*] by which
// plans print a whole block.
func ParseAddress(word string) (spec.Address, error) {
	return spec.ParseAddress(cli.RequoteKey(strings.TrimSuffix(word, "[*]")))
}

// Source returns what one place knows, or nil if it has nothing.
type Source = func() (*Directory, error)

// Resolver finds what words stand for. An address stands for itself, whatever a guest is called. Any other word is
// compared with all the spellings of all guests, in the record and in the files alike, and must fit exactly one.
//
// Each source may be nil, and is read at most once, when a word needs it.
type Resolver struct {
	Record Source // the applied spec, and the guests that exist
	Files  Source
	Past   Source // former guests on which the command acts, as those in the trash
	// Fallback has former guests that count only for a word which fits no other.
	Fallback []Source
	// Kinds are those of the addresses that the command takes, beside "instance". A guest goes before a host.
	Kinds []string

	known *Directory // all that was read
}

// Match is what a word stands for.
type Match struct {
	Address spec.Address // in the record; "" for a guest of the files whose address another guest still has
	Planned spec.Address // in the files, or else Address
	Gone    bool         // the word is that of a former guest, whose address another may have
	names   []string     // all those of the guest, unless the word only spells its address
}

// Includes reports whether the word means the holder of the address that had a name. An address means them all.
func (m Match) Includes(name string) bool { return len(m.names) == 0 || slices.Contains(m.names, name) }

// read reads all sources but the fallbacks.
func (r *Resolver) read() error {
	if r.known != nil {
		return nil
	}
	var all [3]*Directory
	for i, source := range []Source{r.Record, r.Files, r.Past} {
		if source == nil {
			continue
		}
		d, err := source()
		if err != nil {
			return err
		}
		all[i] = d
	}
	r.known = join(all[0], all[1], all[2])
	return nil
}

// search returns the result of find, for which it reads fallbacks until there is one.
func (r *Resolver) search(find func(*Directory) []*Entry) ([]*Entry, error) {
	if err := r.read(); err != nil {
		return nil, err
	}
	found := find(r.known)
	for len(found) == 0 && len(r.Fallback) > 0 {
		d, err := r.Fallback[0]()
		if err != nil {
			return nil, err
		}
		r.Fallback = r.Fallback[1:]
		r.known.addPast(d)
		found = find(r.known)
	}
	return found, nil
}

func (r *Resolver) kinds() []string { return append([]string{"instance"}, r.Kinds...) }

// Find returns what a word stands for, which may be a module.
func (r *Resolver) Find(word string) (Match, error) {
	a, malformed := ParseAddress(word)
	if malformed == nil && (a.Kind() == spec.ModuleKind || slices.Contains(r.kinds(), a.Kind())) {
		return Match{Address: a, Planned: a}, nil
	}
	found, err := r.search(func(d *Directory) []*Entry { return d.spelled(word, r.kinds()) })
	switch guests := distinct(found); {
	case len(guests) == 1:
		m := r.known.match(word, guests[0])
		for _, e := range found {
			if all := e.names(); slices.Contains(all, localWord(word)) {
				m.Gone = m.Gone || e.origin == inPast && len(m.names) == 0 // The present guests come first.
				m.names = append(m.names, all...)
			}
		}
		return m, nil
	case len(guests) > 1:
		return Match{}, r.known.choices(word,
			fmt.Sprintf("%d guests are named %s; name one by its address", len(guests), word), guests)
	case !IsAddress(word) && err != nil:
		return Match{}, err
	case !IsAddress(word):
		return Match{}, r.Unknown(word)
	case malformed != nil:
		return Match{}, &wire.Error{Code: wire.CodeInvalid, Message: malformed.Error()}
	}
	return Match{}, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
		"%s is no %s; want a guest's name, or an address such as instance.web[0]",
		a, strings.Join(r.kinds(), " and no "))}
}

// Recorded returns the address in the record, or an error if a command would reach another guest by it.
func (m Match) Recorded() (spec.Address, error) {
	if m.Address == "" {
		return "", &wire.Error{Code: wire.CodeConflict,
			Message: fmt.Sprintf("that guest is only in the files, and its address %s is still another's", m.Planned),
			Detail:  []string{"Run `novaplan apply` first."}}
	}
	return m.Address, nil
}

// Address is Find for a command that goes by the record.
func (r *Resolver) Address(word string) (spec.Address, error) {
	m, err := r.Find(word)
	if err != nil {
		return "", err
	}
	return m.Recorded()
}

// FindOne is Find for a command about one guest. A module stands for its guest if it has just one.
func (r *Resolver) FindOne(word string) (Match, error) {
	m, err := r.Find(word)
	if err != nil || m.Address.Kind() != spec.ModuleKind {
		return m, err
	}
	found, err := r.members(m.Address, []string{"instance"})
	if err != nil {
		return Match{}, err
	}
	if len(found) > 1 {
		return Match{}, r.known.choices(word,
			fmt.Sprintf("%s has %d guests, and this command is about one", m.Address, len(found)), found)
	}
	return r.known.match(word, found[0]), nil
}

// Members returns the guests in a module, and what it has of the other kinds.
func (r *Resolver) Members(module spec.Address, kinds ...string) (all []spec.Address, _ error) {
	found, err := r.members(module, append([]string{"instance"}, kinds...))
	for _, e := range found {
		all = append(all, r.known.asTyped(string(module), e.Address))
	}
	return all, err
}

// members returns what the record has in a module, or else what the files have, or else what it once had.
func (r *Resolver) members(module spec.Address, kinds []string) ([]*Entry, error) {
	found, err := r.search(func(d *Directory) []*Entry {
		return slices.DeleteFunc(d.covered(module), func(e *Entry) bool {
			return !slices.Contains(kinds, e.Address.Kind())
		})
	})
	if len(found) == 0 {
		return nil, cmp.Or(err, error(r.Unknown(string(module))))
	}
	first := found[0].origin
	return distinct(slices.DeleteFunc(found, func(e *Entry) bool { return e.origin != first })), nil
}

// CheckKnown returns an error if no source has anything at an address. A list needs it, to tell a typo from an empty
// result.
func (r *Resolver) CheckKnown(a spec.Address) error {
	found, err := r.search(func(d *Directory) []*Entry { return d.covered(a) })
	if err == nil && len(found) == 0 {
		return r.Unknown(string(a))
	}
	return err
}

// Blocks returns the addresses that words stand for, each once. It replaces a module by its blocks of instances, and
// also returns the modules.
func (r *Resolver) Blocks(words []string) (all, modules []spec.Address, _ error) {
	for _, word := range words {
		a, err := r.Address(word)
		if err != nil {
			return nil, nil, err
		}
		if a.Kind() != spec.ModuleKind {
			all = append(all, a)
			continue
		}
		members, err := r.Members(a)
		if err != nil {
			return nil, nil, err
		}
		for _, member := range members {
			all = append(all, member.Block())
		}
		modules = append(modules, a)
	}
	seen := map[spec.Address]bool{}
	return slices.DeleteFunc(all, func(a spec.Address) bool {
		again := seen[a]
		seen[a] = true
		return again
	}), modules, nil
}
