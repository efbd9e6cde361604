package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// stuckMoves returns the migrations that have frozen their instance, by its address.
func (c *Controller) stuckMoves() map[spec.Address]*state.Operation {
	stuck := map[spec.Address]*state.Operation{}
	st := c.rec.State()
	for _, in := range st.Instances.All() {
		if op := st.Busy(in.Address); in.Phase == state.Frozen && op != nil && op.Action == state.Migrate &&
			op.Phase != state.Pending {
			stuck[in.Address] = op
		}
	}
	return stuck
}

// restFrozen waits until nobody works on a frozen instance, and lets nobody begin to until rested is called.
func (c *Controller) restFrozen(ctx context.Context) (rested func(), err error) {
	until := time.Now().Add(2 * c.opts.Times.Patience)
	for !c.frozen.TryLock() {
		if time.Now().After(until) {
			return nil, errors.New(
				"something is still being done to a frozen instance (novaplan status): try again when it is over")
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(c.opts.Times.Poll):
		}
	}
	return c.frozen.Unlock, nil
}

// free reports whether no operation has an instance but one that this takeover ends.
func (t *takeover) free(instance spec.Address) bool {
	return t.stuck[instance] != nil || t.st.Busy(instance) == nil
}

// leaveBusy leaves instances alone that an operation is about: it will find them itself. Stuck migrations are among
// those unless every host was read, and it is certain which disk is the newest.
func (t *takeover) leaveBusy() {
	if !t.lookedAtAll() {
		t.stuck = nil
	}
	for _, address := range slices.Sorted(maps.Keys(t.stuck)) {
		in, _ := t.st.Instances.Get(string(address))
		if op := t.stuck[address]; !in.Pool.Shared && !t.found[in.UUID].hasNewestDisk(op) {
			delete(t.stuck, address)
			delete(t.found, in.UUID)
			t.leave(in.Host, fmt.Errorf("%s was left alone: it runs nowhere, and both %s and %s may have its newest "+
				"disk; start domain %s by hand "+
				"where that is, and it goes on there", address, t.c.hostName(t.st, op.From),
				t.c.hostName(t.st, op.To), in.Domain))
		}
	}
	for _, uuid := range t.uuids() {
		if in := t.found[uuid].inst; !t.free(in.Address) {
			t.leave(in.Host, fmt.Errorf("domain %s was left alone: %s of %s isn't over",
				in.Domain, t.st.Busy(in.Address).Action, in.Address))
			delete(t.found, uuid)
		}
	}
}

// hasNewestDisk reports whether an instance that a migration copied was found with the disk that was written last: it
// runs, or is only where the migration brought it. What is off at the source alone may have run at the destination
// since.
func (f *finding) hasNewestDisk(op *state.Operation) bool {
	return f != nil && (len(f.active) > 0 || f.places == 1 && f.inst.Host != op.From)
}

// endStuck ends the stuck migrations: where their instances are was read from the hosts.
func (t *takeover) endStuck() []state.Command {
	const why = "taken over: where it is was read from the hosts"
	var commands []state.Command
	for _, instance := range slices.Sorted(maps.Keys(t.stuck)) {
		op := t.stuck[instance]
		if op.Epoch != t.epoch {
			commands = append(commands, state.Command{Start: &state.Start{Operation: op.ID, Epoch: t.epoch}})
		}
		if op.Phase != state.Revoking {
			commands = append(commands,
				state.Command{Revoke: &state.Revoke{Operation: op.ID, Epoch: t.epoch, Reason: why}})
		}
		commands = append(commands, state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: t.epoch, Done: true, Reason: why},
		})
	}
	return commands
}
