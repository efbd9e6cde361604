package main

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// securityGroups returns the original's security groups that a declared guest can have. The warning is "" if the guest
// is then filtered as the original was.
func (at restoreTarget) securityGroups(b wire.Backup) (groups []spec.Address, warning string) {
	const open = "ALL ITS PORTS ARE OPEN, because "
	const advice = "; write its security_groups before you start it"
	had, known := at.formerGroups(b)
	var lacking []spec.Address
	for _, group := range had {
		isIt := func(g spec.SecurityGroup) bool { return g.Address.Local() == group.Local() }
		if group.Module() == "" && slices.ContainsFunc(at.Spec.SecurityGroups, isIt) {
			groups = append(groups, group.Local())
		} else {
			lacking = append(lacking, group.Local())
		}
	}
	switch {
	case len(b.Guest.NICs) == 0 || known && len(had) == 0:
		return nil, ""
	case !known:
		return nil, open + "the security groups of the original are not recorded" + advice
	case slices.ContainsFunc(b.Guest.NICs, at.isUnfiltered):
		return nil, open + "its network can't apply security groups"
	case len(groups) == 0:
		return nil, open + "this file can't name its security groups, " + phrase.List(lacking, 8) + advice
	case len(lacking) > 0:
		return groups, "it lacks the security groups " + phrase.List(lacking, 8) + ", which this file can't name"
	}
	return groups, ""
}

// formerGroups returns the security groups that a backup records, or else those of the original's block.
func (at restoreTarget) formerGroups(b wire.Backup) (groups []spec.Address, known bool) {
	for _, group := range b.Guest.SecurityGroups {
		groups = append(groups, spec.Address(group))
	}
	if b.Guest.Open || len(groups) > 0 {
		return groups, true
	}
	original := restoreTarget{Spec: at.Spec, Address: spec.Address(b.Instance).Local()}
	if in := original.Block(); in != nil {
		return in.SecurityGroups, true
	}
	return nil, false
}

func (at restoreTarget) isUnfiltered(n wire.BackupNIC) bool {
	return slices.ContainsFunc(at.Spec.Networks, func(network spec.Network) bool {
		return network.Address.Local() == at.networkFor(n) && network.Unfiltered() != ""
	})
}

// securityLines returns the attribute with the security groups of a declared guest, and the warning as a comment.
func (at restoreTarget) securityLines(b wire.Backup) (text string) {
	groups, warning := at.securityGroups(b)
	if warning != "" {
		text = "# " + strings.Join(strings.Fields(warning), " ") + "\n"
	}
	var references []string
	for _, group := range groups {
		references = append(references, hcltext.Reference(group))
	}
	if len(references) > 0 {
		text += "security_groups = [" + strings.Join(references, ", ") + "]\n"
	}
	return text
}
