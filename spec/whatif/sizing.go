package whatif

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Size is either a Flavor, or the figures that an instance writes itself. Those that are 0 stay as they are.
type Size struct {
	Flavor    spec.Address
	VCPUs     int
	RAM, Disk spec.MiB
}

// NewInstance describes a guest that the spec lacks. Only Address, Size and Image are required.
type NewInstance struct {
	Address spec.Address
	Size
	Image, Network, Keypair, Pool spec.Address
}

var plainName = lazy.Regexp(`^[a-zA-Z][a-zA-Z0-9_-]{0,62}$`)

// EstimateNew returns s with a further instance, and its block. shared has the blocks of other stacks that s may use.
func EstimateNew(s, shared *spec.Spec, n NewInstance) (*Outcome, error) {
	name := n.Address.Label()
	switch {
	case !plainName().MatchString(name) || n.Address.Local() != spec.NewAddress("instance", name):
		return nil, errors.New("a name has up to 63 letters, digits, dashes and underscores, and begins with a letter")
	case len(elementsOf(s, n.Address)) > 0, slices.ContainsFunc(s.Instances, func(in spec.Instance) bool {
		return in.Name == name
	}):
		return nil, fmt.Errorf("there is a guest called %s already: choose another name", name)
	case n.Flavor == "" && (n.VCPUs == 0 || n.RAM == 0):
		return nil, fmt.Errorf("%s needs a flavor, or vCPUs and memory", name)
	case n.Image == "":
		return nil, fmt.Errorf("%s needs an image: write an image block first, and apply it", name)
	}
	out := &Outcome{Certainty: Estimated, Spec: new(*s)}
	in := spec.Instance{
		Address: n.Address, Name: name, Image: n.Image, Keypair: n.Keypair, Pool: n.Pool, State: spec.Running,
		Flavor:          cmp.Or(n.Flavor, out.derive(spec.Flavor{}, n.Size, n.Address)),
		ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention,
	}
	lines := n.arguments()
	offered := ChoicesOf(s, shared)
	for _, a := range []spec.Address{n.Flavor, n.Image, n.Keypair, n.Pool, n.Network} {
		if a != "" && !slices.Contains(offered, a) {
			return nil, fmt.Errorf("%s %w", a, ErrNotFound)
		}
		if a != "" && a != n.Flavor && a != n.Network {
			lines = append(lines, [2]string{a.Kind(), hcltext.Reference(a)})
		}
	}
	text := fmt.Sprintf("instance %s {\n%s", hcltext.Quote(name), aligned("  ", lines))
	if n.Network != "" {
		in.NICs = []spec.NIC{{Name: "nic0", Network: n.Network}}
		text += "  nic { network = " + hcltext.Reference(n.Network) + " }\n"
	}
	out.Spec.Instances = append(slices.Clone(s.Instances), in)
	out.Edits = []Edit{{Instruction: "Add this block to any file of the folder, and apply:", Text: text + "}\n"}}
	out.Notef("This is estimated from the applied spec. It leaves out what the guest inherits, such as its backups.")
	return out, nil
}

// EstimateSize returns s with another size of one instance, and the edit for that.
func EstimateSize(s, shared *spec.Spec, address spec.Address, size Size) (*Outcome, error) {
	at := slices.IndexFunc(s.Instances, func(in spec.Instance) bool { return in.Address == address })
	switch {
	case at < 0:
		return nil, fmt.Errorf("%s %w", address, ErrNotFound)
	case size.Flavor != "" && !slices.Contains(ChoicesOf(s, shared), size.Flavor):
		return nil, fmt.Errorf("%s %w", size.Flavor, ErrNotFound)
	}
	flavors := map[spec.Address]spec.Flavor{}
	for _, f := range slices.Concat(shared.Flavors, s.Flavors) {
		flavors[f.Address] = f
	}
	sizeOf := func(in *spec.Instance) Size { // It has the same fields as size.
		f := flavors[in.Flavor]
		if size.Flavor != "" {
			return Size{Flavor: in.Flavor}
		}
		return Size{
			VCPUs: f.VCPUs * min(size.VCPUs, 1), RAM: f.RAM * min(size.RAM, 1), Disk: f.Disk * min(size.Disk, 1),
		}
	}
	out := &Outcome{Certainty: Estimated, Spec: new(*s)}
	if sizeOf(&s.Instances[at]) == size {
		out.Notef("The applied spec says so already.")
		return out, nil
	}
	out.Spec.Instances = slices.Clone(s.Instances)
	in, lines, where := &s.Instances[at], size.arguments(), address.Block().Local()
	inModule, reached := address.Module() != "", 0
	for i := range out.Spec.Instances {
		if other := &out.Spec.Instances[i]; i == at || inModule && other.Source == in.Source {
			other.Flavor = cmp.Or(size.Flavor, out.derive(flavors[other.Flavor], size, other.Address))
			reached++
		}
	}
	if reached > 1 {
		out.Notef("The block is in a module, so the edit reaches all its %d instances. To resize only one, pass the size "+
			"through a variable of the module.", reached)
	} else if !inModule && address != address.Block() {
		all := elementsOf(s, address.Block())
		if err := keepOthers(lines, all, address, sizeOf); err != nil {
			return nil, err
		}
		out.Notef("%s makes several instances. The edit keeps the others at the sizes that they have now.", where)
		if slices.ContainsFunc(all, func(in *spec.Instance) bool { return in.Address != address && in.Flavor.IsDerived() }) {
			out.Notef("Some of them have a size of their own, so the edit writes their figures out. Where a figure should go " +
				"on following a flavor, write null in its place.")
		}
	}
	replaced := "any such arguments that it has"
	if size.Flavor != "" {
		replaced = "any flavor, vcpus, ram and disk that it has"
	}
	out.Edits = []Edit{{File: in.Source.File, Line: in.Source.Line, Text: aligned("", lines), Instruction: fmt.Sprintf(
		"In %s, in the block %s at line %d, write this in place of %s:",
		in.Source.File, where, in.Source.Line, replaced)}}
	out.Notef("This is estimated from the applied spec, which holds values but no expressions.")
	return out, nil
}

// keepOthers turns the arguments for one element of a block into expressions for all of them. An element that takes its
// figures from a flavor gets null, and so stays with that flavor.
func keepOthers(lines [][2]string, all []*spec.Instance, one spec.Address, sizeOf func(*spec.Instance) Size) error {
	iterator, key := hcltext.KeyOf(one)
	for n := range lines {
		name, special, usual := lines[n][0], []string{key + " = " + lines[n][1]}, ""
		for _, in := range all {
			if in.Address == one {
				continue
			}
			written := sizeOf(in).arguments()
			at := slices.IndexFunc(written, func(line [2]string) bool { return line[0] == name })
			if at < 0 || name == "flavor" && in.Flavor.IsDerived() {
				return fmt.Errorf("%s has no %s to keep: change the whole block in its file", in.Address, name)
			}
			if name != "flavor" && !in.Flavor.IsDerived() {
				written[at][1] = "null"
			}
			if usual = cmp.Or(usual, written[at][1]); written[at][1] != usual {
				_, key := hcltext.KeyOf(in.Address)
				special = append(special, key+" = "+written[at][1])
			}
		}
		if usual != "" {
			lines[n][1] = fmt.Sprintf("lookup({ %s }, %s, %s)", strings.Join(special, ", "), iterator, usual)
		}
	}
	return nil
}

// derive adds the flavor of an instance that writes a size over base, and returns its address. A size that names a
// flavor needs none.
func (o *Outcome) derive(base spec.Flavor, size Size, of spec.Address) spec.Address {
	if size.Flavor != "" {
		return ""
	}
	f := base.Resized(cmp.Or(size.VCPUs, base.VCPUs), cmp.Or(size.RAM, base.RAM), cmp.Or(size.Disk, base.Disk)).
		Derive(of.Tenant())
	if !slices.ContainsFunc(o.Spec.Flavors, func(known spec.Flavor) bool { return known.Address == f.Address }) {
		o.Spec.Flavors = append(slices.Clone(o.Spec.Flavors), f)
	}
	return f.Address
}

// arguments returns the names and values that give an instance the size.
func (s Size) arguments() (lines [][2]string) {
	if s.Flavor != "" {
		return [][2]string{{"flavor", hcltext.Reference(s.Flavor)}}
	}
	if s.VCPUs > 0 {
		lines = append(lines, [2]string{"vcpus", fmt.Sprint(s.VCPUs)})
	}
	if s.RAM > 0 {
		lines = append(lines, [2]string{"ram", hcltext.Quote(s.RAM.Written())})
	}
	if s.Disk > 0 {
		lines = append(lines, [2]string{"disk", hcltext.Quote(s.Disk.Written())})
	}
	return lines
}

// aligned writes arguments as novaplan fmt would.
func aligned(indent string, lines [][2]string) string {
	var text strings.Builder
	width := 0
	for _, line := range lines {
		width = max(width, len(line[0]))
	}
	for _, line := range lines {
		fmt.Fprintf(&text, "%s%-*s = %s\n", indent, width, line[0], line[1])
	}
	return text.String()
}

// ChoicesOf returns the flavors, images, networks, keypairs and pools that a block in the folder of s can name.
func ChoicesOf(s, shared *spec.Spec) (all []spec.Address) {
	named := map[spec.Address]bool{} // A stack's own block hides a shared one.
	add := func(a spec.Address) {
		if a.Module() == "" && !a.IsDerived() && !named[a.Local()] {
			all, named[a.Local()] = append(all, a), true
		}
	}
	for _, from := range []*spec.Spec{s, shared} {
		addAll(from.Flavors, add)
		addAll(from.Images, add)
		addAll(from.Networks, add)
		addAll(from.Keypairs, add)
		addAll(from.Pools, add)
	}
	return all
}

func addAll[T any, B spec.Block[T]](blocks []T, add func(spec.Address)) {
	for i := range blocks {
		add(B(&blocks[i]).Head().Address)
	}
}
