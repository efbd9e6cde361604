package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// SecurityGroup is a security group as clients see it.
type SecurityGroup = Item[spec.SecurityGroup]

const (
	groupKind = "security_group"
	// DefaultGroup is the name of the group that a server gets if it names none.
	DefaultGroup = "default"
	// MaxRules is how many rules the groups of a server can have together, as in a folder.
	MaxRules = spec.MaxRules
)

// newSecurityBlock returns a group that, like a new one in Neutron, allows all outgoing traffic.
func newSecurityBlock(a spec.Address, description string) *spec.SecurityGroup {
	return &spec.SecurityGroup{Address: a, Name: a.Label(), Description: description, Rules: []spec.SecurityRule{
		{Direction: spec.Egress, CIDR: anywhere4}, {Direction: spec.Egress, CIDR: anywhere6},
	}}
}

// SecurityGroups returns the groups of the project, and those that other stacks share. Unless a folder owns the
// project, one is named "default". It enters the record only when it is first used, so that looking claims no stack.
func (v *View) SecurityGroups() Items[spec.SecurityGroup] {
	all := visible(v, v.Spec().SecurityGroups, func(b *spec.SecurityGroup) spec.Sharing { return b.Sharing })
	if slices.ContainsFunc(all, func(g SecurityGroup) bool { return g.Name == DefaultGroup }) || !v.isOpenToClients() {
		return all
	}
	block := newSecurityBlock(spec.NewAddress(groupKind, DefaultGroup).In(v.Tenant), "Default security group")
	block.Name = DefaultGroup
	if v.startsWithDefaultGroup() {
		for _, cidr := range []string{anywhere4, anywhere6} {
			block.Rules = append(block.Rules, spec.SecurityRule{Direction: spec.Ingress, CIDR: cidr, Group: block.Address})
		}
	}
	implied := ItemOf(v, block)
	if implied.Object == nil {
		implied.Created = v.appliedAt("")
		implied.Updated = implied.Created
	}
	return append(all, implied)
}

// startsWithDefaultGroup reports whether the project's default group is as in Neutron; see state.Revision.DefaultGroup.
func (v *View) startsWithDefaultGroup() bool {
	if head, ok := v.State.RevisionByNumber(v.State.Head(v.Tenant)); ok && head.API {
		return head.DefaultGroup
	}
	return true
}

// isOpenToClients reports whether the API owns the project, or would after a client's first edit.
func (v *View) isOpenToClients() bool {
	return v.Tenant != "" && (v.State.OwnedByAPI(v.Tenant) || v.State.IsVacant(v.Tenant))
}

// isImplied reports whether one of SecurityGroups is not in the record yet.
func (v *View) isImplied(g SecurityGroup) bool {
	return v.State.Desired.Index.SecurityGroups[g.Address] == nil
}

// AllSecurityGroups is SecurityGroups with those of all projects that the caller may see.
func (v *View) AllSecurityGroups() Items[spec.SecurityGroup] {
	all := v.SecurityGroups()
	for i := range v.Spec().SecurityGroups {
		b := &v.Spec().SecurityGroups[i]
		if !v.IsAdmin() || b.Address.Tenant() == v.Tenant || b.Sharing.Shares(b.Address) {
			continue
		}
		if g := ItemOf(v, b); g.Object == nil || !g.Object.Deleted {
			all = append(all, g)
		}
	}
	return all
}

// SecurityGroup returns one of AllSecurityGroups by its id.
func (v *View) SecurityGroup(id string) (SecurityGroup, error) {
	return v.AllSecurityGroups().Find("Security group", id)
}

// putOfGroup returns a Put for a group that the API owns, with a copy of its block to edit.
func (v *View) putOfGroup(g SecurityGroup) (state.Put, error) {
	if !v.isImplied(g) {
		if err := v.RequireAPIOwner(g.Address, g.Block.Source); err != nil {
			return state.Put{}, err
		}
	}
	p := state.Put{Address: g.Address, ID: g.ID, Name: g.Name, User: v.Caller.ID}
	if g.Object != nil {
		p = g.Object.Edit()
	}
	block := *g.Block
	block.Rules, p.Block.SecurityGroup = slices.Clone(block.Rules), &block
	return p, nil
}

func checkGroupLabels(name, description string) error {
	if name == DefaultGroup {
		return Errorf(Conflict, "Default security group already exists.").Because(Duplicate)
	}
	return CheckLabels(name, description)
}

// CheckLabels refuses a name or a description that is too long.
func CheckLabels(name, description string) error {
	if len([]rune(name)) > MaxText || len([]rune(description)) > MaxText {
		return Errorf(Invalid, "Invalid input: a name or description has %d characters at most.", MaxText)
	}
	return nil
}

// CreateSecurityGroup commits a new group, and returns its id.
func (v *View) CreateSecurityGroup(ctx context.Context, name, description string) (id string, err error) {
	err = v.Edit(ctx, func() ([]state.Put, error) {
		p := v.NewObject(groupKind, cmp.Or(name, "group"))
		id, p.Name, p.Block.SecurityGroup = p.ID, name, newSecurityBlock(p.Address, description)
		return []state.Put{p}, checkGroupLabels(name, description)
	})
	return id, err
}

func (v *View) editGroup(ctx context.Context, id string, edit func(SecurityGroup, *state.Put) error) error {
	return v.editGroupWith(ctx, id, func(g SecurityGroup, p *state.Put) ([]state.Put, error) { return nil, edit(g, p) })
}

// editGroupWith is editGroup for an edit that returns other objects to commit with the group.
func (v *View) editGroupWith(
	ctx context.Context, id string, edit func(SecurityGroup, *state.Put) ([]state.Put, error),
) error {
	return v.editInTurn(ctx, id, func() ([]state.Put, error) {
		g, err := v.SecurityGroup(id)
		if err != nil {
			return nil, err
		}
		p, err := v.putOfGroup(g)
		if err != nil {
			return nil, err
		}
		more, err := edit(g, &p)
		return append(more, p), err
	})
}

// RelabelSecurityGroup sets the name and the description of a group, unless they are nil.
func (v *View) RelabelSecurityGroup(ctx context.Context, id string, name, description *string) error {
	return v.editGroup(ctx, id, func(g SecurityGroup, p *state.Put) error {
		b := p.Block.SecurityGroup
		p.Name, b.Description = *cmp.Or(name, &p.Name), *cmp.Or(description, &b.Description)
		switch {
		case p.Name == g.Name:
			return CheckLabels(p.Name, b.Description)
		case g.Name == DefaultGroup:
			return Errorf(Conflict, "The default security group can't be renamed.")
		}
		return checkGroupLabels(p.Name, b.Description)
	})
}

// RetagSecurityGroup edits the tags of a group.
func (v *View) RetagSecurityGroup(ctx context.Context, id string, e LabelEdit) error {
	return v.editGroup(ctx, id, func(_ SecurityGroup, p *state.Put) error { return LabelEdit{Tags: e.Tags}.relabel(p) })
}

// DeleteSecurityGroup deletes a group that no server or port has. As in Neutron, only admins delete the default one,
// and the rules that name the group go with it.
func (v *View) DeleteSecurityGroup(ctx context.Context, id string) error {
	return v.editGroupWith(ctx, id, func(g SecurityGroup, p *state.Put) ([]state.Put, error) {
		ports := v.portsOf(g.Address.Tenant())
		inUse := len(v.membersOf(g.Address)) > 0 || slices.ContainsFunc(ports, func(p *Port) bool {
			return slices.Contains(p.SecurityGroups, g.ID)
		})
		p.Delete, p.Action = true, "delete"
		if inUse {
			return nil, Errorf(Conflict, "Security Group %s in use.", id).Because(InUse)
		} else if g.Name == DefaultGroup && !v.IsAdmin() {
			return nil, Errorf(Conflict, "Insufficient rights for removing default security group.")
		}
		return v.putsWithoutRemote(g)
	})
}

// membersOf returns the blocks of the servers that have a group of the API, for as long as clients see them: even if
// they failed or are being deleted.
func (v *View) membersOf(group spec.Address) (all []*spec.Instance) {
	for o := range v.State.ObjectsOf(group.Tenant(), "instance") {
		isGone := o.Deleted && !v.State.Exists(o.Address)
		if in := o.Block.Instance; in != nil && !isGone && slices.Contains(in.SecurityGroups, group) {
			all = append(all, in)
		}
	}
	return all
}

// SecurityGroupsOf returns the groups of a server.
func (v *View) SecurityGroupsOf(s *Server) (all []SecurityGroup) {
	for _, a := range s.Block().SecurityGroups {
		if block := v.State.Desired.Index.SecurityGroups[a]; block != nil {
			if g := ItemOf(v, block); g.Object == nil || !g.Object.Deleted {
				all = append(all, g)
			}
		}
	}
	return all
}

// findGroups returns groups of SecurityGroups by their ids or names, each once. The result is not nil.
func (v *View) findGroups(names ...string) ([]SecurityGroup, error) {
	all, found := v.SecurityGroups(), []SecurityGroup{}
	for _, name := range names {
		g, err := all.Find("", name)
		if err != nil {
			if g, err = all.Named("Security group", name, v.Tenant); err != nil {
				return nil, err
			}
		}
		if !slices.ContainsFunc(found, func(other SecurityGroup) bool { return other.ID == g.ID }) {
			found = append(found, g)
		}
	}
	return found, nil
}

// groupsOrDefault is findGroups, except that nil stands for the default group. In an older project that has never
// used that group, it stands for nil.
func (v *View) groupsOrDefault(names []string) ([]SecurityGroup, error) {
	if names != nil {
		return v.findGroups(names...)
	}
	g, err := v.SecurityGroups().Named("", DefaultGroup, v.Tenant)
	if err == nil && (!v.isImplied(g) || v.startsWithDefaultGroup()) {
		return []SecurityGroup{g}, nil
	}
	return nil, nil
}

// putsOfImplied returns the Put that makes the default group, if it is among the groups and not in the record yet.
func (v *View) putsOfImplied(groups []SecurityGroup) []state.Put {
	if at := slices.IndexFunc(groups, v.isImplied); at >= 0 {
		p, _ := v.putOfGroup(groups[at]) // never fails for an implied group
		return []state.Put{p}
	}
	return nil
}

// setGroups gives the block of a server its groups, and returns the objects that must be committed with it. Nil lets
// all traffic pass, and an empty list none.
func (v *View) setGroups(in *spec.Instance, groups []SecurityGroup) ([]state.Put, error) {
	in.SecurityGroups = nil
	rules := 0
	for _, g := range groups {
		in.SecurityGroups, rules = append(in.SecurityGroups, g.Address), rules+len(g.Block.Rules)
	}
	if groups == nil || len(groups) > 0 {
		return v.putsOfImplied(groups), checkRuleCount(rules)
	}
	// A block without groups is open, so it gets one without rules. That is deleted from the start: clients don't
	// see it, and it leaves the record with its last server.
	a := spec.NewAddress(groupKind, "allow-nothing").In(v.Tenant)
	in.SecurityGroups = []spec.Address{a}
	if _, ok := v.State.Objects.Get(string(a)); ok {
		return nil, nil
	}
	block := &spec.SecurityGroup{Address: a, Name: a.Label(), Description: "for servers that lost their last group"}
	return []state.Put{
		{Address: a, ID: v.IDOf(a), Name: block.Name, Block: state.Block{SecurityGroup: block}, Delete: true},
	}, nil
}

func checkRuleCount(rules int) error {
	if rules > MaxRules {
		return Errorf(Forbidden, "Quota exceeded for resources: ['security_group_rule']. "+
			"A group has %d rules at most, and so have all groups of a server together.", MaxRules).Because(OverQuota)
	}
	return nil
}

// SetSecurityGroups replaces the groups of a server by those with the ids or names. Without any, no traffic passes.
func (v *View) SetSecurityGroups(ctx context.Context, server string, names []string) error {
	return v.regroup(ctx, server, func(own *View, _ []SecurityGroup) ([]SecurityGroup, error) {
		return own.findGroups(names...)
	})
}

// AddSecurityGroup adds a group to a server, by its id or name.
func (v *View) AddSecurityGroup(ctx context.Context, server, name string) error {
	return v.regroup(ctx, server, func(own *View, has []SecurityGroup) ([]SecurityGroup, error) {
		var names []string
		for _, g := range has {
			names = append(names, g.ID)
		}
		return own.findGroups(append(names, name)...)
	})
}

// RemoveSecurityGroup takes a group from a server, by its id or name. After the last one, no traffic passes.
func (v *View) RemoveSecurityGroup(ctx context.Context, server, name string) error {
	return v.regroup(ctx, server, func(_ *View, has []SecurityGroup) ([]SecurityGroup, error) {
		at := slices.IndexFunc(has, func(g SecurityGroup) bool { return g.ID == name || g.Name == name })
		if at < 0 {
			return nil, Errorf(NotFound, "Security group %.80s is not associated with the instance %s.", name, server)
		}
		return slices.Delete(has, at, at+1), nil
	})
}

// regroup commits the groups that choose returns. It gets a view of the server's project, and the present groups.
func (v *View) regroup(
	ctx context.Context, id string, choose func(*View, []SecurityGroup) ([]SecurityGroup, error),
) error {
	return v.editInTurn(ctx, id, func() ([]state.Put, error) {
		s, err := v.Server(id)
		if err != nil {
			return nil, err
		}
		p, err := v.putOfFilters(s, "set_security_groups")
		if err != nil {
			return nil, err
		}
		own := *v
		own.Tenant = s.Address.Tenant()
		groups, err := choose(&own, v.SecurityGroupsOf(s))
		if err != nil {
			return nil, err
		}
		more, err := own.setGroups(p.Block.Instance, groups)
		return append(more, p), err
	})
}
