package export

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// maxLabel leaves room for a suffix within the 63 characters of a host name.
const maxLabel = 48

// labelOf returns an identifier that resembles a name.
func labelOf(kind, name string) string {
	name = strings.Map(func(r rune) rune {
		switch {
		case unicode.Is(unicode.Mn, r): // the accent of a letter
			return -1
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		}
		return ' '
	}, strings.ToLower(norm.NFKD.String(name)))
	label := strings.Join(strings.Fields(name), "-")
	if label == "" || label[0] <= '9' {
		label = strings.ReplaceAll(kind, "_", "-") + "-" + label
	}
	return strings.TrimRight(label[:min(len(label), maxLabel)], "-")
}

// unique hands out texts that differ within each kind of block.
type unique map[[2]string]int

// take returns the text, or if that is taken, the text with the next free number.
func (u unique) take(kind, text string) string {
	first, free := [2]string{kind, text}, text
	for u[[2]string{kind, free}] > 0 {
		u[first]++
		free = strings.TrimRight(text[:min(len(text), maxName)], "-.") + "-" + strconv.Itoa(u[first])
	}
	u[[2]string{kind, free}] = 1
	return free
}

// maxName is how much of a name is kept when it needs a number.
const maxName = 56

// relabel gives every block a readable address, and a name that is unique within its kind.
func (f *Folder) relabel() {
	s, now := f.Spec, f.newAddresses()
	rename := func(a *spec.Address) { *a = cmp.Or(now[*a], *a) }
	names := unique{}
	identify := func(a *spec.Address, name *string) {
		was := *a
		rename(a)
		wanted := normalText(*name)
		// A long name might be cut within a character. That of an instance has only ASCII.
		if wanted == "" || a.Kind() != "instance" && (wanted == was.Label() || len(wanted) > maxName) {
			wanted = a.Label()
		}
		*name = names.take(a.Kind(), wanted)
		if *name != wanted && a.Kind() == "instance" {
			f.comment(was, "The guest is called %s, like another one. It gets this name if it is rebuilt.", wanted)
		}
	}
	for i := range s.Flavors {
		identify(&s.Flavors[i].Address, &s.Flavors[i].Name)
	}
	for i := range s.Images {
		identify(&s.Images[i].Address, &s.Images[i].Name)
	}
	for i := range s.Networks {
		identify(&s.Networks[i].Address, &s.Networks[i].Name)
	}
	for i := range s.Groups {
		identify(&s.Groups[i].Address, &s.Groups[i].Name)
	}
	for i := range s.Keypairs {
		identify(&s.Keypairs[i].Address, &s.Keypairs[i].Name)
	}
	for i := range s.SecurityGroups {
		identify(&s.SecurityGroups[i].Address, &s.SecurityGroups[i].Name)
		s.SecurityGroups[i].RenameRemoteGroups(func(a spec.Address) spec.Address { return cmp.Or(now[a], a) })
	}
	for i := range s.Volumes {
		identify(&s.Volumes[i].Address, &s.Volumes[i].Name)
		rename(&s.Volumes[i].Image)
		rename(&s.Volumes[i].Snapshot)
		rename(&s.Volumes[i].SourceVolume)
	}
	for i := range s.Snapshots {
		identify(&s.Snapshots[i].Address, &s.Snapshots[i].Name)
		rename(&s.Snapshots[i].Instance)
		rename(&s.Snapshots[i].Volume)
	}
	for i := range s.Instances {
		identify(&s.Instances[i].Address, &s.Instances[i].Name)
		renameReferences(&s.Instances[i], rename)
	}
}

// renameReferences edits copies of an instance's lists, which the record shares.
func renameReferences(in *spec.Instance, rename func(*spec.Address)) {
	in.NICs, in.Attach = slices.Clone(in.NICs), slices.Clone(in.Attach)
	in.SecurityGroups, in.CDROMs = slices.Clone(in.SecurityGroups), slices.Clone(in.CDROMs)
	in.Backup = in.Backup.Clone()
	for _, a := range in.References() {
		rename(a)
	}
	for _, list := range []*[]spec.Address{&in.SameHost, &in.DifferentHost} {
		*list = slices.Compact(slices.Sorted(slices.Values(*list)))
		for i := range *list {
			rename(&(*list)[i])
		}
	}
}

// newAddresses chooses the address of every block, and adds the moved blocks. The oldest block of a name gets the label
// without a number.
func (f *Folder) newAddresses() map[spec.Address]spec.Address {
	labels, now := f.reservedLabels(), map[spec.Address]spec.Address{}
	shared := map[spec.Address]bool{}
	for a, sharing := range stack.Sharings(f.Spec) {
		shared[a] = sharing.Shares(a)
	}
	for head := range f.Spec.Heads() {
		a, kind := head.Address, head.Address.Kind()
		name, madeUp := f.names[a]
		if o, ok := f.st.Objects.Get(string(a)); ok {
			name = o.Name
		}
		label := labelOf(kind, cmp.Or(name, head.Name))
		// Other stacks' folders refer to a shared block by its label, and a volume that is still to be made gets its id
		// from its address.
		stays := shared[a] || kind == "volume" && !f.st.Exists(a)
		now[a] = a
		if !stays && a != spec.NewAddress(kind, label).In(f.tenant) {
			now[a] = spec.NewAddress(kind, labels.take(kind, label)).In(f.tenant)
		}
		f.was[now[a]] = a
		if now[a] != a && !madeUp {
			f.Spec.Moved = append(f.Spec.Moved, spec.Moved{From: a, To: now[a]})
		}
	}
	return now
}

// reservedLabels returns the labels that no block may get. A shared block of another stack would be hidden by it, and
// something of this stack would be mistaken for it.
func (f *Folder) reservedLabels() unique {
	labels := unique{}
	reserve := func(a spec.Address) { labels[[2]string{a.Kind(), a.Label()}] = 1 }
	for head := range stack.Catalog(f.st.Whole()).Heads() {
		reserve(head.Address)
	}
	for head := range f.Spec.Heads() {
		reserve(head.Address)
	}
	for _, s := range f.Spec.Snapshots {
		reserve(s.Of())
	}
	for o := range f.st.ObjectsOf(f.tenant, "") {
		reserve(o.Address)
	}
	for _, s := range f.st.Snapshots.Prefix(f.tenant + "/") {
		reserve(s.Address)
	}
	for _, trash := range f.st.Trash.All() {
		if trash.Instance.Tenant() == f.tenant {
			reserve(trash.Instance)
		}
	}
	return labels
}
