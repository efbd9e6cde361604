// Package resolve ends the freeze of an instance, whatever has caused it. Begin at [Resolver.Resolve].
//
// A copy is a host and a set of disks with which the guest could go on. A survey collects the copies from the record,
// from the open operation and from the domains of all hosts. Keeping one takes three steps:
//
//  1. Commit state.Resolve. It ends the operation, records the copy with a new generation, and moves the other files
//     to the trash. The instance stays frozen, so nothing starts it and nothing purges those files.
//  2. Power off the other domains, give the kept domain its disks and its stamp, and remove the others.
//  3. Read the hosts again, and thaw the instance.
//
// An interruption thus leaves a frozen instance whose copies a new survey finds under the same IDs.
package resolve

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Resolver resolves the instances of one controller.
type Resolver struct {
	*reach.Fleet
	Env *operation.Env

	mu        sync.Mutex
	workers   map[string]int // the runs of operations, by ID, because their instances may be renamed
	resolving map[spec.Address]bool
}

// New returns a Resolver.
func New(fleet *reach.Fleet, env *operation.Env) *Resolver {
	return &Resolver{Fleet: fleet, Env: env, workers: map[string]int{}, resolving: map[spec.Address]bool{}}
}

// Resolve returns the copies of an instance, and keeps the one that the request names, if any.
func (r *Resolver) Resolve(ctx context.Context, req wire.ResolveRequest) (*wire.Copies, error) {
	address := spec.Address(req.Address)
	if req.Keep != "" {
		release, err := r.excludeOperations(ctx, address)
		if err != nil {
			return nil, err
		}
		defer release()
		defer r.Env.Rounds.Exclude(address)()
	}
	if in, ok := r.Record.State().Instances.Get(req.Address); ok && r.Record.State().Busy(address) == nil {
		_, _ = r.Env.Shares.FreezeIfStray(ctx, in) // The survey reports a host that doesn't answer.
	}
	s, err := r.survey(ctx, address)
	if err != nil {
		return nil, err
	}
	all := s.describe()
	if req.Keep == "" {
		return all, nil
	}
	if err := checkChoice(all, req); err != nil {
		return nil, err
	}
	chosen := all.Find(req.Keep)
	all.Kept = chosen.Name
	all.Reverts, err = s.keep(ctx, s.find(chosen.ID), req.By)
	return all, err
}

func checkChoice(all *wire.Copies, req wire.ResolveRequest) error {
	show := advise.Command("resolve %s", all.Address)
	switch chosen := all.Find(req.Keep); {
	case all.Why == "":
		return refusef("%s is not frozen, and there is nothing to resolve", all.Address)
	case len(all.Obstacles) > 0:
		return refusef("no copy can be kept yet: %s", strings.Join(all.Obstacles, "; "))
	case req.Digest != all.Digest:
		return refusef("the copies of %s have changed since they were shown: %s shows them again", all.Address, show)
	case chosen == nil:
		return refusef("%s has no copy named %q: %s lists the names", all.Address, req.Keep, show)
	case chosen.Refusal != "":
		return refusef("%s can't be kept, because %s: %s shows the other choices", chosen.Name, chosen.Refusal, show)
	}
	return nil
}

func refusef(format string, args ...any) error {
	return &state.Refusal{Code: state.WrongPhase, Message: fmt.Sprintf(format, args...)}
}

// Admit lets an operation run until it calls done, unless its instance is being resolved.
func (r *Resolver) Admit(op *state.Operation) (done func(), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resolving[op.Instance] {
		return nil, false
	}
	id := op.ID
	r.workers[id]++
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.workers[id]--
		if r.workers[id] == 0 {
			delete(r.workers, id)
		}
	}, true
}

// CheckIdle fails while an instance is being resolved. None begins to be while Approving is locked.
func (r *Resolver) CheckIdle() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for address := range r.resolving {
		return refusef("%s is being resolved: try again when that has ended", address)
	}
	return nil
}

func (r *Resolver) hasWorker(instance spec.Address) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.Record.State()
	for id := range r.workers {
		if op, ok := st.Operations.Get(id); ok && op.Instance == instance {
			return true
		}
	}
	return false
}

// excludeOperations waits until no operation runs on an instance, and admits none until release is called.
func (r *Resolver) excludeOperations(ctx context.Context, instance spec.Address) (release func(), err error) {
	r.Approving.Lock()
	r.mu.Lock()
	taken := r.resolving[instance]
	r.resolving[instance] = true
	r.mu.Unlock()
	r.Approving.Unlock()
	if taken {
		return nil, refusef("%s is being resolved already: `novaplan status` shows it as frozen until then", instance)
	}
	release = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.resolving, instance)
	}
	times := r.Env.Times.WithDefaults()
	// A run gives a silent host its patience in a step, and again in the undo.
	for until := time.Now().Add(3 * (times.Patience + times.Call)); r.hasWorker(instance); time.Sleep(times.Poll) {
		if ctx.Err() != nil || time.Now().After(until) {
			release()
			return nil, refusef("an operation is at work on %s: wait for it, or withdraw it with %s",
				instance, advise.Command("cancel %s", instance))
		}
	}
	return release, nil
}
