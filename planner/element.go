package planner

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// element is a machine, a volume or a snapshot with what tells it from others. Where it stands, in a file or in a list,
// does not.
type element struct {
	address spec.Address
	name    string
	source  spec.Source
	in      *spec.Instance // nil: it is something else
	volume  *spec.Volume
	owner   string // of a volume: the machine that has it, by its old address; of a snapshot: the one it was made of

	marks []string // its addresses, its volumes, its user data. "" says nothing
	hints []string // what may as well be edited in place: only asked when that would destroy something
	rest  string   // its size and the like: it tells what is alike, not what is the same
}

// elementOf reads an instance or a volume.
func elementOf(block any) element {
	if in, ok := block.(*spec.Instance); ok {
		return element{address: in.Address, name: in.Name, source: in.Source, in: in}
	}
	v := block.(*spec.Volume)
	return element{address: v.Address, name: v.Name, source: v.Source, volume: v}
}

// described returns it with its marks.
func (e element) described() element {
	if e.volume != nil {
		e.rest = fmt.Sprint(e.volume.Pool, " ", e.volume.Size)
		return e
	}
	in := e.in
	var volumes []string
	for _, at := range in.Attach {
		volumes = append(volumes, string(at.Volume))
	}
	e.rest = fmt.Sprint(in.Flavor, in.Image, in.Pool, in.Group)
	e.marks = []string{
		strings.Join(fixedAddresses(in), " "), strings.Join(volumes, " "), hex.EncodeToString(in.UserData.HMAC),
	}
	e.hints = []string{strings.Join(pairsOf(in.Metadata), " "), string(in.Keypair), string(in.Host)}
	return e
}

// fixedAddresses are those that somebody wrote, each with its network.
func fixedAddresses(in *spec.Instance) []string {
	var all []string
	for _, n := range in.NICs {
		for _, a := range []string{n.FixedIP, n.MAC} {
			if a != "" {
				all = append(all, string(n.Network)+" "+a)
			}
		}
	}
	return all
}

func pairsOf(m map[string]string) []string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		all = append(all, fmt.Sprintf("%q=%q", k, m[k]))
	}
	return all
}

// same is a quick look at whether anything differs that may tell two elements apart.
func (e *element) same(other *element) bool {
	if e.in != nil {
		return sameInstance(e.in, other.in)
	}
	return e.volume == nil || sameVolume(e.volume, other.volume)
}

// sameButVolumes is same, whichever volumes a machine has.
func (e *element) sameButVolumes(other *element) bool {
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
		slices.Equal(a.Attach, b.Attach) && maps.Equal(a.Metadata, b.Metadata)
}

func sameNIC(a, b spec.NIC) bool {
	return a.Network == b.Network && a.FixedIP == b.FixedIP && a.MAC == b.MAC
}

func sameVolume(a, b *spec.Volume) bool {
	return a.Name == b.Name && a.Size == b.Size && a.Pool == b.Pool
}

// costsData reports whether becoming another one in place would cost what is there its data.
func (e *element) costsData(next *element) bool {
	if e.in != nil {
		return e.in.Image != next.in.Image
	}
	return e.volume != nil && next.volume.Size < e.volume.Size
}

// bodyOf is everything that somebody who only renames something leaves as it is.
func bodyOf(e *element) string {
	if e.volume != nil {
		return fmt.Sprint(e.volume.Pool, " ", e.volume.Size)
	}
	if e.in == nil {
		return e.owner
	}
	in := e.in
	var b strings.Builder
	fmt.Fprintf(&b, "%q %x", []spec.Address{in.Flavor, in.Image, in.Pool, in.Zone, in.Host, in.Group, in.Keypair,
		spec.Address(in.State)}, in.UserData.HMAC)
	fmt.Fprintf(&b, " %q", pairsOf(in.Metadata))
	for _, n := range in.NICs {
		fmt.Fprintf(&b, " %q", []string{n.Name, string(n.Network), n.FixedIP, n.MAC, n.Model})
	}
	return b.String()
}
