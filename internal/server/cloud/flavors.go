package cloud

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// The attributes of a flavor's object, beside AttrDescription.
const (
	// AttrRxTx is Nova's rxtx_factor, if it isn't 1. It has no effect, as in Nova with libvirt.
	AttrRxTx = "rxtx_factor"
	// A private flavor is shared as a block once other projects have access, so Sharing doesn't show that it is
	// private.
	attrPrivate = "private"
	attrAccess  = "access" // the ids of those projects, separated by spaces
)

const (
	maxVCPUs      = 4096 // as in the language
	maxExtraSpecs = 128
)

var (
	flavorID    = lazy.Regexp(`^[a-zA-Z0-9._-]([a-zA-Z0-9. _-]*[a-zA-Z0-9._-])?$`)
	metadataKey = lazy.Regexp(`^[a-zA-Z0-9:. _-]+$`)
)

// IsMetadataKey reports whether Nova accepts a text as a key of metadata.
func IsMetadataKey(key string) bool { return len(key) <= MaxText && metadataKey().MatchString(key) }

// Flavors returns the flavors that the project may use: its own, the public ones, and those it has been given access
// to. Shared is set for the public ones.
func (v *View) Flavors() Items[spec.Flavor] {
	project := v.ProjectID(v.Tenant)
	return slices.DeleteFunc(v.flavorsOfFleet(), func(f Item[spec.Flavor]) bool {
		return isDerived(f) || !f.Shared && f.Address.Tenant() != v.Tenant && !slices.Contains(FlavorAccess(f), project)
	})
}

// isDerived reports whether a flavor only stands for the size that a folder's instance writes itself. No list has it.
func isDerived(f Item[spec.Flavor]) bool { return f.Address.IsDerived() }

// AllFlavors is Flavors, and for an admin the private flavors of other projects too.
func (v *View) AllFlavors() Items[spec.Flavor] {
	if !v.IsAdmin() {
		return v.Flavors()
	}
	return slices.DeleteFunc(v.flavorsOfFleet(), isDerived)
}

func (v *View) flavorsOfFleet() Items[spec.Flavor] {
	all := ofAllProjects(v, v.Spec().Flavors)
	for i, f := range all {
		all[i].Shared = f.Block.Sharing.Shares(f.Address) && f.Attribute(attrPrivate) == ""
	}
	return all
}

// Flavor returns the flavor with an id. That may be a derived one, because servers name theirs.
func (v *View) Flavor(id string) (Item[spec.Flavor], error) {
	derived := slices.DeleteFunc(v.flavorsOfFleet(), func(f Item[spec.Flavor]) bool {
		return !isDerived(f) || f.Address.Tenant() != v.Tenant && !v.IsAdmin()
	})
	return append(v.AllFlavors(), derived...).Find("Flavor", id)
}

// FlavorAccess returns the ids of the projects that have been given access to a private flavor.
func FlavorAccess(f Item[spec.Flavor]) []string { return strings.Fields(f.Attribute(attrAccess)) }

// NewFlavor is a request for a flavor.
type NewFlavor struct {
	ID         string      // "" for a random one
	Block      spec.Flavor // its name and sizes
	Public     bool
	Attributes map[string]string
}

// CreateFlavor adds a flavor to an admin's project.
func (v *View) CreateFlavor(ctx context.Context, n NewFlavor) (Item[spec.Flavor], error) {
	n.ID = cmp.Or(n.ID, uuid.NewString())
	if err := cmp.Or(v.RequireAdmin("create a flavor"), n.check()); err != nil {
		return Item[spec.Flavor]{}, err
	}
	err := v.Edit(ctx, func() ([]state.Put, error) {
		for _, f := range v.flavorsOfFleet() {
			if f.ID == n.ID {
				return nil, Errorf(Conflict, "Flavor with ID %s already exists.", n.ID).Because(Duplicate)
			}
			// A team's own flavor doesn't reserve its name.
			if f.Name == n.Block.Name && (f.Shared || f.Object != nil) {
				return nil, Errorf(Conflict, "Flavor with name %s already exists.", f.Name).Because(Duplicate)
			}
		}
		p, block := v.NewUniqueObject(v.Tenant, "flavor", n.Block.Name), n.Block
		block.Address, p.Block.Flavor, p.ID, p.Attributes = p.Address, &block, n.ID, n.Attributes
		if n.Public {
			block.Sharing = spec.Shared
		} else {
			SetAttribute(&p, attrPrivate, "true")
		}
		return []state.Put{p}, nil
	})
	if err != nil {
		return Item[spec.Flavor]{}, err
	}
	return v.Flavor(n.ID)
}

func (n *NewFlavor) check() error {
	switch b := &n.Block; {
	case len(n.ID) > MaxText || !flavorID().MatchString(n.ID) || n.ID == "detail" || strings.Trim(n.ID, ".") == "" ||
		strings.HasSuffix(n.ID, ".json"): // No request could name these.
		return Errorf(Invalid, "Invalid input for field/attribute id: it has letters, digits, periods, dashes, "+
			"underscores and inner spaces, and is usable in a path.")
	case b.VCPUs < 1 || b.VCPUs > maxVCPUs:
		return Errorf(Invalid, "Invalid input for field/attribute vcpus: it is from 1 to %d.", maxVCPUs)
	case b.RAM < 1:
		return Errorf(Invalid, "Invalid input for field/attribute ram: it is 1 or more.")
	case min(b.Disk, b.Ephemeral, b.Swap) < 0:
		return Errorf(Invalid, "Invalid input for field/attribute disk, ephemeral or swap: it is 0 or more.")
	}
	return CheckPlainName("name", n.Block.Name)
}

// changeFlavor commits what decide returns for a flavor, if the caller may change it.
func (v *View) changeFlavor(ctx context.Context, id string, decide func(Item[spec.Flavor]) ([]state.Put, error)) error {
	if err := v.RequireAdmin("change a flavor"); err != nil {
		return err
	}
	return v.Edit(ctx, func() ([]state.Put, error) {
		f, err := v.Flavor(id)
		if err == nil {
			err = v.RequireAPIOwner(f.Address, f.Block.Source)
		}
		if err != nil {
			return nil, err
		}
		return decide(f)
	})
}

// DeleteFlavor deletes a flavor. Servers that have it keep it.
func (v *View) DeleteFlavor(ctx context.Context, id string) error {
	return v.changeFlavor(ctx, id, func(f Item[spec.Flavor]) ([]state.Put, error) {
		return deletion(v, f, f.Block.Source)
	})
}

// DescribeFlavor sets the description of a flavor.
func (v *View) DescribeFlavor(ctx context.Context, id, description string) error {
	return v.changeFlavor(ctx, id, func(f Item[spec.Flavor]) ([]state.Put, error) {
		p := f.Object.Edit()
		SetAttribute(&p, AttrDescription, description)
		return []state.Put{p}, nil
	})
}

// EditExtraSpecs passes a copy of a flavor's extra specs to edit, and stores the result. As in Nova, existing servers
// keep the old ones: their block is deleted, which lets it stay while they need it, and a new one takes over the id.
func (v *View) EditExtraSpecs(ctx context.Context, id string, edit func(specs map[string]string) error) error {
	return v.changeFlavor(ctx, id, func(f Item[spec.Flavor]) ([]state.Put, error) {
		p, block := f.Object.Edit(), *f.Block
		block.ExtraSpecs = map[string]string{}
		maps.Copy(block.ExtraSpecs, f.Block.ExtraSpecs)
		if err := cmp.Or(edit(block.ExtraSpecs), v.checkExtraSpecs(block.ExtraSpecs)); err != nil ||
			maps.Equal(block.ExtraSpecs, f.Block.ExtraSpecs) {
			return nil, err
		}
		if len(block.ExtraSpecs) == 0 {
			block.ExtraSpecs = nil
		}
		if !slices.ContainsFunc(v.Spec().Instances, func(in spec.Instance) bool { return in.Flavor == f.Address }) {
			p.Block.Flavor, p.Action = &block, "update"
			return []state.Put{p}, nil
		}
		next := v.NewUniqueObject(f.Address.Tenant(), "flavor", f.Name)
		block.Address, next.Block.Flavor, next.ID, next.Attributes = next.Address, &block, f.ID, p.Attributes
		p.Delete, next.Action = true, "update"
		return []state.Put{p, next}, nil
	})
}

func (v *View) checkExtraSpecs(specs map[string]string) error {
	if err := checkSettings("extra_specs", specs); err != nil {
		return err
	}
	if problems, _ := lang.CheckExtraSpecs(specs); len(problems) > 0 {
		return Errorf(Invalid, "%s", strings.Join(problems, " "))
	}
	_, err := v.PoolFor(specs[PoolKey])
	return AsInvalid(err)
}

// checkSettings refuses extra specs, or an aggregate's metadata, beyond Nova's limits.
func checkSettings(field string, settings map[string]string) error {
	if len(settings) > maxExtraSpecs {
		return Errorf(Invalid, "Invalid input for field/attribute %s: it has %d keys at most.", field, maxExtraSpecs)
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if !IsMetadataKey(key) || len(settings[key]) > MaxText {
			return Errorf(Invalid, "Invalid input for field/attribute %s, at %.40q: keys have letters, digits, spaces "+
				"and any of \"-_:.\", and keys and values have %d bytes at most.", field, key, MaxText)
		}
	}
	return nil
}

// SetFlavorAccess gives a project access to a private flavor, or takes it away.
func (v *View) SetFlavorAccess(ctx context.Context, id, project string, allowed bool) error {
	return v.changeFlavor(ctx, id, func(f Item[spec.Flavor]) ([]state.Put, error) {
		p, block, projects := f.Object.Edit(), *f.Block, FlavorAccess(f)
		_, unknown := v.TenantByID(project)
		switch at := slices.Index(projects, project); {
		case allowed && f.Shared:
			return nil, Errorf(Conflict, "Can not add access to a public flavor.")
		case allowed && at >= 0:
			return nil, Errorf(Conflict, "Flavor access already exists for flavor %s and project %s combination.",
				id, project).Because(Duplicate)
		case allowed && unknown != nil:
			return nil, AsInvalid(unknown)
		case allowed:
			projects, block.Sharing = append(projects, project), spec.Shared
		case at < 0:
			return nil, Errorf(NotFound, "Flavor access not found for %s / %.80s combination.", id, project)
		default:
			projects = slices.Delete(projects, at, at+1)
		}
		p.Block.Flavor, p.Action = &block, "update"
		SetAttribute(&p, attrAccess, strings.Join(projects, " "))
		return []state.Put{p}, nil
	})
}
