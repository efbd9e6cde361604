package edits

import (
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
	"github.com/novaplan/novaplan/spec/stack"
)

// Blocks completes a finished plan with every edit of the spec that none of its lines shows yet, and marks the lines
// that weaken a protection. follow applies the proposal's moved blocks to an address.
func Blocks(given *input.Given, p *plan.Plan, follow func(spec.Address) spec.Address) {
	was, is := specsToCompare(given)
	// Commands don't record a spec of which nothing can be carried out. With a line they would.
	isRefused := p.Empty() && (len(p.Errors) > 0 || len(p.Unplaced) > 0 && !given.Options.Unasked)
	if was == nil {
		return
	}
	if isRefused {
		p.InForce = hasBlocks(was) && len(specdiff.Compare(was, is)) == 0
		return
	}
	// In a first plan, also after a takeover, every block is new. Only a stack without hosts and guests needs lines.
	if !hasBlocks(was) && (!p.Empty() || len(is.Hosts)+len(is.Instances)+len(is.Volumes) > 0) {
		return
	}
	r := &review{given: given, plan: p}
	was = r.showMoves(was, is, follow)
	blocks := specdiff.Compare(was, is)
	r.guards = newProtections(was, is, blocks)
	for _, b := range blocks {
		r.showBlock(b)
	}
	r.warnOfDeferred(blocks)
	p.Changes = append(p.Changes, r.added...)
}

func hasBlocks(s *spec.Spec) bool {
	for range s.Heads() {
		return true
	}
	return len(s.Checks) > 0
}

// review collects the lines that a plan lacks.
type review struct {
	given  *input.Given
	plan   *plan.Plan
	guards *protections
	lines  map[spec.Address][]*plan.Change // see linesOf
	added  []plan.Change
	lists  abridger

	targets, excluded refs.Selection // see isShield
}

// showMoves adds a line for each renamed block that has none, and returns was with the addresses of is.
func (r *review) showMoves(was, is *spec.Spec, follow func(spec.Address) spec.Address) *spec.Spec {
	moves := map[spec.Address]spec.Address{}
	maps.Copy(moves, state.NetworkNames(was, is)) // These only have other positions in their list.
	for head := range was.Heads() {
		now := follow(head.Address)
		if now == head.Address {
			continue
		}
		moves[head.Address] = now
		if !r.isMentioned(now) {
			ch := newLine(now, plan.ReasonBlockEdited, "renamed")
			ch.Attributes = []plan.AttributeChange{{Name: "address", Old: string(head.Address), New: string(now)}}
			r.added = append(r.added, ch)
		}
	}
	if len(moves) == 0 {
		return was
	}
	return specdiff.Rename(was, is, moves)
}

func newLine(a spec.Address, code, message string) plan.Change {
	return plan.Change{
		Address: a, Name: a.Short(), Action: plan.ActUpdate, Reason: state.Reason{Code: code, Message: message},
	}
}

// showBlock adds a line for the differences of one block that the plan doesn't show.
func (r *review) showBlock(b specdiff.Block) {
	if b.Old == nil || b.New == nil {
		r.showWholeBlock(b)
		return
	}
	ch, weakened := newLine(b.Address, plan.ReasonBlockEdited, "edited"), r.guards.weakenedBy(b)
	for _, e := range r.lists.abridged(b).Edits() {
		root, _, _ := strings.Cut(e.Name, ".")
		// An ignored attribute changes all the same if the group or pool that it named is removed.
		if len(weakened[root]) == 0 && r.isIgnored(b, e.Name) {
			continue
		}
		line := r.lineShowing(b, e.Name)
		if line == nil {
			line, ch.Attributes = &ch, append(ch.Attributes, plan.AttributeChange(e))
		}
		line.Weakens = append(line.Weakens, weakened[root]...)
		delete(weakened, root)
	}
	if len(ch.Attributes) > 0 {
		r.added = append(r.added, ch)
	}
}

// showWholeBlock adds a line for a block that is added or removed, unless the plan creates or deletes its object.
func (r *review) showWholeBlock(b specdiff.Block) {
	if b.Address.IsDerived() { // The lines of its instances show their sizes.
		return
	}
	if slices.Contains([]string{"instance", "volume", "snapshot", "host", "quota"}, b.Address.Kind()) &&
		r.isMentioned(b.Address) {
		return
	}
	ch := newLine(b.Address, plan.ReasonBlockAdded, "added to the spec")
	if b.New == nil {
		ch = newLine(b.Address, plan.ReasonBlockRemoved, "removed from the spec")
		ch.Weakens = r.guards.weakenedBy(b)["assert"]
	}
	for _, e := range b.Edits() {
		if b.New == nil {
			e.New = ""
		} else {
			e.Old = ""
		}
		ch.Attributes = append(ch.Attributes, plan.AttributeChange(e))
	}
	r.added = append(r.added, ch)
}

// specsToCompare returns the stack's applied spec and its proposed one, or nil if the plan proposes no edits.
func specsToCompare(given *input.Given) (was, is *spec.Spec) {
	proposal, tenant := given.Desired.Proposal, given.Options.Tenant
	if proposal == nil || proposal.Replaces == nil || given.Options.Destroy {
		return nil, nil
	}
	was, is = stack.Part(proposal.Replaces, tenant).Canonical(), stack.Part(given.Spec, tenant).Canonical()
	if rev, ok := given.State.RevisionByNumber(given.State.Head(tenant)); ok && !rev.ListsOutputs && was.Outputs == nil {
		is.Outputs = nil
	}
	return was, is
}
