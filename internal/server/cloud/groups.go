package cloud

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// maxPerHost is the most that the language allows for max_server_per_host.
const maxPerHost = 1 << 20

// AllServerGroups returns the server groups of all projects that the caller may see.
func (v *View) AllServerGroups() Items[spec.ServerGroup] {
	if !v.IsAdmin() {
		return v.ServerGroups()
	}
	return ofAllProjects(v, v.Spec().Groups)
}

// ServerGroup returns the server group with an id.
func (v *View) ServerGroup(id string) (Item[spec.ServerGroup], error) {
	return v.AllServerGroups().Find("Instance group", id)
}

// MembersOf returns the ids of a group's servers. Of a shared group, a project sees only its own.
func (v *View) MembersOf(group spec.Address) []string {
	ids := []string{}
	for _, a := range v.State.Desired.Members(group) {
		if v.Reaches(a) {
			ids = append(ids, v.IDOf(a))
		}
	}
	return ids
}

// CreateServerGroup adds a server group to the project. perHost is max_server_per_host, or 0.
func (v *View) CreateServerGroup(
	ctx context.Context, name string, policy spec.Policy, perHost int,
) (Item[spec.ServerGroup], error) {
	err := CheckPlainName("name", name)
	policies := []spec.Policy{spec.Affinity, spec.AntiAffinity, spec.SoftAffinity, spec.SoftAntiAffinity}
	switch {
	case err != nil:
	case !slices.Contains(policies, policy):
		err = Errorf(Invalid, "Invalid input for field/attribute policy: %.40q is not one of %q.", policy, policies)
	case perHost != 0 && policy != spec.AntiAffinity:
		err = Errorf(Invalid, "Only anti-affinity policy supports rules.")
	case perHost < 0 || perHost > maxPerHost:
		err = Errorf(Invalid, "Invalid input for field/attribute max_server_per_host: it is from 1 to %d.", maxPerHost)
	}
	if err != nil {
		return Item[spec.ServerGroup]{}, err
	}
	var p state.Put
	err = v.Edit(ctx, func() ([]state.Put, error) {
		p = v.NewObject("server_group", name)
		p.Block.Group = &spec.ServerGroup{
			Address: p.Address, Name: p.Address.Label(), Policy: policy, MaxServerPerHost: perHost,
		}
		return []state.Put{p}, nil
	})
	if err != nil {
		return Item[spec.ServerGroup]{}, err
	}
	return v.ServerGroup(p.ID)
}

// DeleteServerGroup deletes a server group. Its policy still holds among the members that it had.
func (v *View) DeleteServerGroup(ctx context.Context, id string) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		g, err := v.ServerGroup(id)
		if err != nil {
			return nil, err
		}
		return deletion(v, g, g.Block.Source)
	})
}
