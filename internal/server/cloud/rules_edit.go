package cloud

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// SetRuleNote stores the note of a rule in the Put of its group.
func SetRuleNote(p *state.Put, r Rule) {
	note, _ := json.Marshal(r.RuleNote) // strings always encode
	SetAttribute(p, noteKey(r), string(note))
}

// ReplaceRules removes and adds the rules of a group that choose returns, in one step: no guest is without both.
func (v *View) ReplaceRules(
	ctx context.Context, group string, choose func(SecurityGroup) (removed, added []Rule, err error),
) error {
	return v.editGroupWith(ctx, group, func(g SecurityGroup, p *state.Put) ([]state.Put, error) {
		removed, added, err := choose(g)
		if err != nil {
			return nil, err
		}
		block := p.Block.SecurityGroup
		for _, r := range removed {
			block.Rules = slices.DeleteFunc(block.Rules, func(has spec.SecurityRule) bool { return has == r.SecurityRule })
			SetAttribute(p, noteKey(r), "")
		}
		if len(added) == 0 {
			p.Action, p.Task = "delete_rule", string(TaskUpdate)
			return nil, nil
		}
		remotes, err := v.resolveRemotes(g, added)
		if err != nil {
			return nil, err
		}
		return v.putsOfImplied(remotes), v.appendRules(g, p, added)
	})
}
