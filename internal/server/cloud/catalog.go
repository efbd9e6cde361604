package cloud

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Item is a block that servers refer to, such as a flavor, as clients see it.
type Item[T any] struct {
	ID, Name         string
	Address          spec.Address
	Block            *T
	Object           *state.Object // nil unless a client has made it
	Shared           bool          // with all projects
	Created, Updated time.Time     // of a folder's block, when its stack was last applied
}

// Attribute returns an attribute of the item's object, or "".
func (i Item[T]) Attribute(key string) string {
	if i.Object == nil {
		return ""
	}
	return i.Object.Attributes[key]
}

// Items is a list of items.
type Items[T any] []Item[T]

// Find returns the item with an id. resource names the kind in the error.
func (all Items[T]) Find(resource, id string) (Item[T], error) {
	if at := slices.IndexFunc(all, func(i Item[T]) bool { return i.ID == id }); at >= 0 {
		return all[at], nil
	}
	return Item[T]{}, Missing(resource, id)
}

// Named returns the item with a name. One of the project hides one that another stack shares.
func (all Items[T]) Named(resource, name, tenant string) (Item[T], error) {
	found := slices.DeleteFunc(slices.Clone(all), func(i Item[T]) bool { return i.Name != name })
	own := slices.DeleteFunc(slices.Clone(found), func(i Item[T]) bool { return i.Address.Tenant() != tenant })
	if len(own) > 0 {
		found = own
	}
	switch len(found) {
	case 0:
		return Item[T]{}, Missing(resource, name)
	case 1:
		return found[0], nil
	}
	return Item[T]{}, Errorf(Conflict, "%s %s: there are %d of that name. Use an id.", resource, name, len(found))
}

// Networks returns the networks of the project, and those that other stacks share.
func (v *View) Networks() Items[spec.Network] {
	return visible(v, v.Spec().Networks, func(b *spec.Network) spec.Sharing { return b.Sharing })
}

// Keypairs returns the keypairs of the project, and those that other stacks share.
func (v *View) Keypairs() Items[spec.Keypair] {
	return visible(v, v.Spec().Keypairs, func(b *spec.Keypair) spec.Sharing { return b.Sharing })
}

// ServerGroups returns the server groups of the project, and those that other stacks share.
func (v *View) ServerGroups() Items[spec.ServerGroup] {
	return visible(v, v.Spec().Groups, func(b *spec.ServerGroup) spec.Sharing { return b.Sharing })
}

// Zones returns the availability zones that the project may use.
func (v *View) Zones() Items[spec.Zone] {
	return visible(v, v.Spec().Zones, func(b *spec.Zone) spec.Sharing { return b.Sharing })
}

// DefaultZone is the zone of hosts that are in none.
const DefaultZone = "nova"

// ZoneOf returns the name of a host's availability zone.
func (v *View) ZoneOf(h *spec.Host) string {
	if zone := v.State.Desired.Index.Zones[h.Zone]; zone != nil {
		return zone.Name
	}
	return DefaultZone
}

// visible returns the blocks that are the project's or shared, and not deleted.
func visible[T any, B spec.Block[T]](v *View, blocks []T, sharing func(*T) spec.Sharing) (all Items[T]) {
	for i := range blocks {
		a := B(&blocks[i]).Head().Address
		shared := sharing(&blocks[i]).Shares(a)
		if !shared && a.Tenant() != v.Tenant {
			continue
		}
		if item := ItemOf[T, B](v, &blocks[i]); item.Object == nil || !item.Object.Deleted {
			item.Shared = shared
			all = append(all, item)
		}
	}
	return all
}

// ItemOf returns the item of a block, whoever may see it. It leaves Shared unset.
func ItemOf[T any, B spec.Block[T]](v *View, block *T) Item[T] {
	head := B(block).Head()
	item := Item[T]{ID: v.IDOf(head.Address), Name: head.Name, Address: head.Address, Block: block}
	if o, ok := v.State.Objects.Get(string(head.Address)); ok {
		item.Object, item.Name, item.Created, item.Updated = o, o.Name, o.Created, o.Updated
	} else {
		item.Created = v.appliedAt(head.Address.Tenant())
		item.Updated = item.Created
	}
	item.Name = v.qualify(head.Address, item.Name)
	return item
}

// NameOf returns the name that clients know a block by, or "" for the empty address.
func (v *View) NameOf(a spec.Address) string { return v.qualify(a, v.plainNameOf(a)) }

func (v *View) plainNameOf(a spec.Address) string {
	if o, ok := v.State.Objects.Get(string(a)); ok {
		return o.Name
	}
	switch index := v.State.Desired.Index; {
	case index.Flavors[a] != nil:
		return index.Flavors[a].Name
	case index.Images[a] != nil:
		return index.Images[a].Name
	case index.Networks[a] != nil:
		return index.Networks[a].Name
	case index.Keypairs[a] != nil:
		return index.Keypairs[a].Name
	case index.SecurityGroups[a] != nil:
		return index.SecurityGroups[a].Name
	case index.Zones[a] != nil:
		return index.Zones[a].Name
	}
	return a.Short()
}

// appliedAt returns the time of a stack's revision in force.
func (v *View) appliedAt(tenant string) time.Time {
	if v.heads == nil {
		v.heads = v.State.Heads()
	}
	if rev, ok := v.State.RevisionByNumber(v.heads[tenant]); ok {
		return rev.At
	}
	return time.Time{}
}
