package scope

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// SelectForCancel returns the operations that targets name, or all open ones of the scope if there are no targets. A
// target is the ID of an operation or a request, or an address. Only its own ID selects an operation that has ended.
func (s Scope) SelectForCancel(st state.State, targets []string) (ids []string, err error) {
	requests, addresses := map[string]*state.Request{}, map[spec.Address]bool{}
	for _, target := range targets {
		if op, ok := st.Operations.Get(target); ok && s.Widest().Includes(op.Owner()) {
			if !op.Phase.Final() && !s.mayCancel(st, op) {
				return nil, errNotCancellable(op)
			}
			ids = append(ids, op.ID)
		} else if r, ok := s.Request(st, target); ok {
			requests[target] = r
		} else if a, err := s.ParseAddress(target); err == nil {
			addresses[a] = !s.Confined || !isHost(a)
		} else {
			return nil, &wire.Error{
				Code: wire.CodeNotFound, Message: target + " is no operation, request or address",
				Detail: []string{"`novaplan status` lists the operations that are under way."},
			}
		}
	}
	isNamed := func(a spec.Address) bool {
		return a != "" && (addresses[a] || addresses[a.Block()] ||
			slices.ContainsFunc(slices.Collect(a.Modules()), func(m spec.Address) bool { return addresses[m] }))
	}
	for op := range st.Open() {
		subjects := op.WithGuest().Subjects()
		requested := requests[op.Request] != nil && requests[op.Request].Caused(op) // Stacks may use the same ID.
		switch named := slices.ContainsFunc(append(subjects[:], op.Subject(), op.Image, op.From, op.To), isNamed); {
		case !s.Widest().Includes(op.Owner()):
		case !s.mayCancel(st, op) && named:
			return nil, errNotCancellable(op)
		case s.mayCancel(st, op) && (named || requested || len(targets) == 0 && s.hasWork(st, op)):
			ids = append(ids, op.ID)
		}
	}
	return ids, nil
}

// hasWork reports whether an operation is on something of the scope, or follows from one of its requests, as a drain's
// migrations of tenants' guests do.
func (s Scope) hasWork(st state.State, op *state.Operation) bool {
	r, known := st.RequestOf(s.Tenant, op.Request)
	return s.Includes(op.Owner()) || known && r.Caused(op)
}

// mayCancel reports whether the caller may cancel an operation. A tenant can't cancel the fleet's operations on its
// guests, even if it uses the same request ID.
func (s Scope) mayCancel(st state.State, op *state.Operation) bool {
	if !s.Confined {
		return true
	}
	if in, _ := st.Instances.Get(string(op.Instance)); op.Action == state.Stop && in.StopBindsTenant() {
		return false // Its request is the stack's, whoever made it.
	}
	own, known := st.RequestOf(s.Tenant, op.Request)
	fleets, shared := st.RequestOf("", op.Request)
	return known && own.Caused(op) && op.Owner() == s.Tenant && !(shared && fleets.Caused(op))
}

func errNotCancellable(op *state.Operation) error {
	return &wire.Error{
		Code:    wire.CodeForbidden,
		Message: "this stack didn't ask for operation " + op.ID + ": only an operator of the fleet can cancel it",
	}
}
