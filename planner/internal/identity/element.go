package identity

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// element is an instance, volume or snapshot with the traits that distinguish it from others. Its position in a file or
// list is not one of them.
type element struct {
	address spec.Address
	name    string
	source  spec.Source
	in      *spec.Instance // nil unless it is an instance
	volume  *spec.Volume
	owner   string // the old address of a volume's instance, or of a snapshot's source

	traits     []string // its fixed addresses, volumes and user data; "" is no evidence
	weakTraits []string // often edited in place, so consulted only if data would be lost
	shape      string   // its size and the like, which show likeness but not identity
}

// elementOf returns the element of a *spec.Instance or *spec.Volume.
func elementOf(block any) element {
	if in, ok := block.(*spec.Instance); ok {
		return element{address: in.Address, name: in.Name, source: in.Source, in: in}
	}
	v := block.(*spec.Volume)
	return element{address: v.Address, name: v.Name, source: v.Source, volume: v}
}

// blockFinder is spec.Address.Block for many addresses in a row. It parses only the first element of each list.
type blockFinder struct{ last spec.Address }

func (f *blockFinder) of(a spec.Address) spec.Address {
	if key, ok := strings.CutPrefix(string(a), string(f.last)); !ok || !strings.HasPrefix(key, "[") {
		f.last = a.Block()
	}
	return f.last
}

// withTraits returns the element with its traits and shape filled in.
func (e element) withTraits() element {
	if e.volume != nil {
		e.shape = fmt.Sprint(e.volume.Pool, " ", e.volume.Size)
		return e
	}
	in := e.in
	var volumes []string
	for _, at := range in.Attach {
		volumes = append(volumes, string(at.Volume))
	}
	e.shape = string(outOfModule(in.Flavor) + outOfModule(in.Image) + in.Pool + outOfModule(in.Group))
	e.traits = []string{
		strings.Join(fixedAddresses(in), " "), strings.Join(volumes, " "), hex.EncodeToString(in.UserData.HMAC),
	}
	e.weakTraits = []string{strings.Join(metadataPairs(in), " "), string(in.Keypair), string(in.Host)}
	return e
}

// metadataPairs lists an instance's metadata. A sealed password is represented by its HMAC.
func metadataPairs(in *spec.Instance) []string {
	return sortedPairs(in.MetadataWith(hex.EncodeToString(in.AdminPass.HMAC)))
}

// fixedAddresses lists the IP and MAC addresses that a block sets, each with its network.
func fixedAddresses(in *spec.Instance) []string {
	var all []string
	for _, n := range in.NICs {
		for _, a := range append(n.FixedIPs(), n.MAC) {
			if a != "" {
				all = append(all, string(outOfModule(n.Network))+" "+a)
			}
		}
	}
	return all
}

func sortedPairs(m map[string]string) []string {
	if len(m) == 0 {
		return nil
	}
	var all []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		all = append(all, fmt.Sprintf("%q=%q", k, m[k]))
	}
	return all
}

// same is a quick test that no attribute differs that could distinguish two elements.
func (e *element) same(other *element) bool {
	if e.in != nil {
		return sameInstance(e.in, other.in)
	}
	return e.volume == nil || sameVolume(e.volume, other.volume)
}

// sameExceptVolumes is like same, but ignores which volumes an instance has.
func (e *element) sameExceptVolumes(other *element) bool {
	if e.in == nil {
		return e.same(other)
	}
	in := *other.in
	in.Attach = e.in.Attach
	return sameInstance(e.in, &in)
}

func sameInstance(a, b *spec.Instance) bool {
	return a.Name == b.Name && a.Flavor == b.Flavor && a.Image == b.Image &&
		string(a.UserData.HMAC) == string(b.UserData.HMAC) &&
		a.Zone == b.Zone && a.Host == b.Host && a.Keypair == b.Keypair && slices.EqualFunc(a.NICs, b.NICs, sameNIC) &&
		slices.Equal(a.Attach, b.Attach) && a.SameMetadata(b)
}

func sameNIC(a, b spec.NIC) bool {
	return a.Network == b.Network && a.FixedIP == b.FixedIP && a.MAC == b.MAC && a.VLAN == b.VLAN &&
		a.FixedIPv6 == b.FixedIPv6 && slices.Equal(a.ExtraIPs, b.ExtraIPs)
}

func sameVolume(a, b *spec.Volume) bool {
	return a.Name == b.Name && a.Size == b.Size && a.Pool == b.Pool
}

// losesDataAs reports whether changing the element into next in place would destroy data.
func (e *element) losesDataAs(next *element) bool {
	if e.in != nil {
		return e.in.Image != next.in.Image
	}
	return e.volume != nil && next.volume.Size < e.volume.Size
}

// differsInTraits reports whether two elements differ in an identifying trait.
func (e *element) differsInTraits(other *element) bool {
	a, b := e.withTraits(), other.withTraits()
	return !slices.Equal(a.traits, b.traits)
}

// bodyOf returns, as a comparable string, the attributes that a pure rename leaves unchanged.
func bodyOf(e *element) string {
	if e.volume != nil {
		return fmt.Sprint(e.volume.Pool, " ", e.volume.Size)
	}
	if e.in == nil {
		return e.owner
	}
	in := e.in
	var b strings.Builder
	fmt.Fprintf(&b, "%q %x", []spec.Address{outOfModule(in.Flavor), outOfModule(in.Image), in.Pool, in.Zone, in.Host,
		outOfModule(in.Group), outOfModule(in.Keypair), spec.Address(in.State)}, in.UserData.HMAC)
	fmt.Fprintf(&b, " %q", metadataPairs(in))
	for _, n := range in.NICs {
		fmt.Fprintf(&b, " %q", []string{n.Name, string(outOfModule(n.Network)), n.FixedIP, n.MAC, n.Model})
		fmt.Fprint(&b, n.VLAN, n.FixedIPs())
	}
	return b.String()
}

// outOfModule returns an address without its modules. The blocks that an instance refers to get other addresses
// together with it when their module is renamed.
func outOfModule(a spec.Address) spec.Address { return a.Relative().In(a.Tenant()) }

// placeInModule returns an address without its module names: the modules' keys, then the relative address. It is empty
// outside of modules.
func placeInModule(a spec.Address) (place string) {
	for module := a.Module(); module != ""; module = module.Module() {
		place += refs.Key(module) + "."
	}
	return keyIf(place != "", place+string(a.Relative()))
}

// sameBody reports whether two elements have the same bodyOf. It does not format unedited instances.
func sameBody(x, y *element) bool {
	if a, b := x.in, y.in; a != nil && sameInstance(a, b) && a.Pool == b.Pool && a.Group == b.Group &&
		a.State == b.State &&
		slices.EqualFunc(a.NICs, b.NICs, func(m, n spec.NIC) bool { return m.Name == n.Name && m.Model == n.Model }) {
		return true
	}
	return bodyOf(x) == bodyOf(y)
}
