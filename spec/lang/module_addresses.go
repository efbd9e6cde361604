package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
)

// An address, unlike a reference, can reach into a module: module.team[0].instance.web.

// beginsWithModule reports whether an address names a module or a block in one.
func beginsWithModule(expr hcl.Expression) bool {
	switch e := expr.(type) {
	case *hclsyntax.IndexExpr:
		return beginsWithModule(e.Collection)
	case *hclsyntax.RelativeTraversalExpr:
		return beginsWithModule(e.Source)
	}
	t, diags := hcl.AbsTraversalForExpr(expr)
	return !diags.HasErrors() && t.RootName() == spec.ModuleKind
}

// addressSteps returns the steps of an address for which beginsWithModule holds, with its computed keys evaluated.
func (a *arg) addressSteps(expr hcl.Expression) (hcl.Traversal, bool) {
	switch e := expr.(type) {
	case *hclsyntax.IndexExpr:
		t, ok := a.addressSteps(e.Collection)
		key, known := a.addressKey(e.Key)
		return append(slices.Clip(t), hcl.TraverseIndex{Key: key, SrcRange: e.BracketRange}), ok && known
	case *hclsyntax.RelativeTraversalExpr:
		t, ok := a.addressSteps(e.Source)
		return slices.Concat(t, e.Traversal), ok
	}
	t, _ := hcl.AbsTraversalForExpr(expr)
	return t, true
}

// enterModules follows the modules at the beginning of an address. It returns one instance and the rest of the address
// in there, or the instances that an address of a module stands for and no rest.
func (ev *evaluator) enterModules(t hcl.Traversal) (instances []*evaluator, rest hcl.Traversal, ok bool) {
	call, at := ev.findCall(t), t.SourceRange()
	if call == nil || !ev.expandCall(call) {
		ev.errors++
		return nil, nil, false
	}
	if instances, rest = call.instances, t[2:]; len(rest) > 0 && call.repeat != once {
		index, keyed := rest[0].(hcl.TraverseIndex)
		if !keyed {
			ev.errorOnce(at, "Invalid address", call.title()+" is repeated: pick one of its elements with [KEY].")
			return nil, nil, false
		}
		i, found := ev.requireElement(call.block, stepKey(index), at)
		if !found {
			return nil, nil, false
		}
		instances, rest = instances[i:i+1], rest[1:]
	}
	if len(rest) == 0 {
		return instances, nil, true
	}
	kind, isName := rest[0].(hcl.TraverseAttr)
	if !isName {
		ev.errorOnce(at, "Invalid address", fmt.Sprintf("Write %s, then a block's address, such as .instance.web.",
			instances[0].module.Relative()))
		return nil, nil, false
	}
	rest = append(hcl.Traversal{hcl.TraverseRoot{Name: kind.Name, SrcRange: kind.SrcRange}}, rest[1:]...)
	if kind.Name == spec.ModuleKind {
		return instances[0].enterModules(rest)
	}
	return instances, rest, true
}

// resolveInstances reads the address of instances. That of a module stands for all instance blocks in it.
func (ev *evaluator) resolveInstances(a *arg, expr hcl.Expression) (targets []target, ok bool) {
	owners := []*evaluator{ev}
	if beginsWithModule(expr) {
		steps, ok := a.addressSteps(expr)
		if ok {
			owners, steps, ok = ev.enterModules(steps)
		}
		if !ok || len(steps) == 0 {
			return instancesIn(owners, ok)
		}
		expr = &hclsyntax.ScopeTraversalExpr{Traversal: steps, SrcRange: expr.Range()}
	}
	t, ok := owners[0].resolveAddress(a, expr, "instance")
	return []target{t}, ok
}

// instancesIn returns the instance blocks in some instances of a module, unless ok is false.
func instancesIn(owners []*evaluator, ok bool) (targets []target, _ bool) {
	for i := 0; ok && i < len(owners); i++ {
		owners[i].walk(func(in *evaluator) {
			for _, b := range in.kinds["instance"].list {
				ok = in.expand(b) && ok
				targets = append(targets, target{block: b, whole: true})
			}
		})
	}
	return targets, ok
}

// inFailedModule reports whether an address lies in a module whose blocks aren't known because of a mistake.
func (s *session) inFailedModule(a spec.Address) bool {
	for ; a != ""; a = a.Module() {
		if b := s.blockAt(a); b != nil && b.failed && a.Kind() == spec.ModuleKind {
			return true
		}
	}
	return false
}

// moduleMove is a moved block for a whole module. The planner knows moves of blocks only.
type moduleMove struct {
	spec.Moved
	at hcl.Range
}

// origin returns the address that a block had before the move, or "" if the move doesn't lead to it. A move between
// two modules without keys takes all their elements along.
func (m moduleMove) origin(block spec.Address) spec.Address {
	rest, ok := strings.CutPrefix(string(block), string(m.To))
	keyless := m.From == m.From.Block() && m.To == m.To.Block()
	if ok && (strings.HasPrefix(rest, ".") || keyless && strings.HasPrefix(rest, "[")) {
		return m.From + spec.Address(rest)
	}
	return ""
}

// checkModuleMove checks what is special about the move of a module.
func (ev *evaluator) checkModuleMove(m movedBlock, f, t spec.Address) bool {
	if f != t && (f.Covers(t.Module()) || t.Covers(f.Module())) {
		ev.errorf(m.to.Range(), "Invalid move", "One of %s and %s contains the other. Move each block.", f, t)
		return false
	}
	return true
}

// expandModuleMoves adds a move for each block of a moved module, whether the block is declared, removed or moved
// again. A moved block that names one of them has precedence.
func (ev *evaluator) expandModuleMoves(
	moves []spec.Moved, whole []moduleMove, removed []spec.Address, from map[spec.Address]hcl.Range,
) []spec.Moved {
	if len(whole) == 0 {
		return moves
	}
	todo, taken := slices.Clone(removed), map[spec.Address]bool{}
	for _, k := range allKinds() {
		for _, b := range ev.allBlocks(k.name()) {
			todo = append(todo, b.address)
		}
	}
	for _, m := range moves {
		todo, taken[m.From] = append(todo, m.From.Block()), true
	}
	used := make([]bool, len(whole))
	for n := 0; n < len(todo) && ev.spendStep() == nil; n++ {
		for i, m := range whole {
			was := m.origin(todo[n])
			used[i] = used[i] || was != ""
			if was == "" || taken[was] || ev.blockAt(was) != nil {
				continue
			}
			moves = append(moves, spec.Moved{From: was, To: todo[n], Source: m.Source})
			todo, taken[was], from[was] = append(todo, was), true, m.at
		}
	}
	for i, m := range whole {
		if _, there := ev.exists(m.To); !there && !used[i] && !leadsOn(whole, m.To) {
			ev.errorf(m.at, "Invalid move", "%s moves to %s, which isn't in the spec.", m.From, m.To)
		}
	}
	return moves
}

// leadsOn reports whether another move of a module starts at an address. That one is judged by its own end.
func leadsOn(whole []moduleMove, a spec.Address) bool {
	for range whole {
		at := slices.IndexFunc(whole, func(m moduleMove) bool { return m.From == a })
		if at < 0 {
			return false
		}
		if a = whole[at].To; !slices.ContainsFunc(whole, func(m moduleMove) bool { return m.From == a }) {
			return true
		}
	}
	return false // The moves form a circle.
}

// sortChains orders each chain of moves from first to last, because the record applies them in turn.
// Within one folder that order is the author's, but a chain through modules has no order of its own.
func sortChains(moves []spec.Moved) {
	next := map[spec.Address]spec.Address{}
	for _, m := range moves {
		if m.From.Block() != m.To.Block() {
			next[m.From.Block()] = m.To.Block()
		}
	}
	ahead := make(map[spec.Address]int, len(moves)) // the moves that follow one which ends at an address
	for _, m := range moves {
		n := 0
		for at := m.To.Block(); next[at] != "" && n < len(moves); at = next[at] {
			n += 2
		}
		ahead[m.To] = n
		if m.From.Block() != m.To.Block() {
			ahead[m.To]++ // It comes before a move within its new block, such as from web to web[0].
		}
	}
	slices.SortStableFunc(moves, func(a, b spec.Moved) int { return ahead[b.To] - ahead[a.To] })
}
