package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// stuckMigrations returns the migrations that have frozen their instance, by instance address.
func stuckMigrations(st state.State) map[spec.Address]*state.Operation {
	stuck := map[spec.Address]*state.Operation{}
	for _, in := range st.Instances.All() {
		if op := st.Busy(in.Address); in.Phase == state.Frozen && op != nil && op.Action == state.Migrate &&
			op.Phase != state.Pending {
			stuck[in.Address] = op
		}
	}
	return stuck
}

// lockFrozen waits until no operation is working on a frozen instance, and keeps new ones out until unlock is called.
func (e Env) lockFrozen(ctx context.Context) (unlock func(), err error) {
	times := e.Times.WithDefaults()
	until := time.Now().Add(2 * times.Patience)
	for !e.Frozen.TryLock() {
		if time.Now().After(until) {
			return nil, &state.Refusal{Code: state.WrongPhase, Message: "an operation is still under way on a frozen " +
				"instance (novaplan status): try again when it is over"}
		}
		if err := loop.Sleep(ctx, times.Poll); err != nil {
			return nil, err
		}
	}
	return e.Frozen.Unlock, nil
}

// isFree reports whether an instance has no operation in progress, other than one that this takeover ends.
func (t *takeover) isFree(instance spec.Address) bool {
	return t.stuck[instance] != nil || t.st.Busy(instance) == nil
}

// skipBusy skips instances with an operation in progress, which will locate them itself. That includes stuck
// migrations, unless all hosts were read and it is certain which disk is the newest.
func (t *takeover) skipBusy(ctx context.Context) {
	if !t.hasReadAllHosts() {
		t.stuck = nil
	}
	for _, address := range slices.Sorted(maps.Keys(t.stuck)) {
		in, _ := t.st.Instances.Get(string(address))
		op := t.stuck[address]
		hasTwoTPMs := t.st.TPMVersion(in) != "" && op.Kind == state.Cold && slices.Contains(op.Steps, state.StepMoved) &&
			t.found[in.UUID] != nil
		if (in.NeedsCopy() || hasTwoTPMs) && !t.hasNewestDisk(ctx, t.found[in.UUID], op) {
			advice := advise.Resolve(address)
			if t.found[in.UUID] == nil {
				advice = "no host has its domain, and the files on both are kept; " + advice
			}
			delete(t.stuck, address)
			delete(t.found, in.UUID)
			t.skipDomain(in.Host,
				fmt.Errorf("%s was left alone: it runs nowhere, and both %s and %s may have its newest disk; %s",
					address, t.Hosts.Name(t.st, op.From), t.Hosts.Name(t.st, op.To), advice))
		}
	}
	for _, uuid := range t.sortedUUIDs() {
		in := t.found[uuid].inst
		if t.isFree(in.Address) {
			continue
		}
		op := t.st.Busy(in.Address)
		// A migration whose guest has arrived ends without its source.
		if in.Host != op.To || !slices.Contains(op.Steps, state.StepMoved) || !slices.Contains(t.survey.Gone, op.From) {
			t.skipDomain(in.Host,
				fmt.Errorf("domain %s was left alone: %s of %s isn't over", in.Domain, op.Action, in.Address))
		}
		delete(t.found, uuid)
	}
}

// hasNewestDisk reports whether the instance of a migration between local pools was found with its newest disk. One
// that is off must be defined on a single host other than the source, and the judge must have nothing for the source.
func (t *takeover) hasNewestDisk(ctx context.Context, f *foundInstance, op *state.Operation) bool {
	switch {
	case f == nil || len(f.active) > 0:
		return f != nil
	case f.definitions > 1 || f.inst.Host == op.From || !f.hasDisks(ctx):
		return false
	}
	sides, err := operation.Observe(ctx, t.Operations, *op, t.survey.Gone...)
	if err != nil {
		return false
	}
	s := sides[0]
	switch {
	case s.Old.Domain == newest.Fenced: // The operator has given the source up.
		return true
	case f.inst.Host != op.To || s.Stage == newest.Copying || errors.Is(s.New.Err, operation.ErrAhead):
		return s.Old.Written != newest.Yes // The guest has files that the record doesn't know.
	}
	return s.AllowsSwitch()
}

// revokeStuckCommands returns the commands that end the stuck migrations, whose instances have now been located.
func (t *takeover) revokeStuckCommands() []state.Command {
	const reason = "taken over: where it is was read from the hosts"
	var commands []state.Command
	for _, instance := range slices.Sorted(maps.Keys(t.stuck)) {
		op := t.stuck[instance]
		if op.Epoch != t.epoch {
			commands = append(commands, state.Command{Start: &state.Start{Operation: op.ID, Epoch: t.epoch}})
		}
		if op.Phase != state.Revoking {
			commands = append(commands,
				state.Command{Revoke: &state.Revoke{Operation: op.ID, Epoch: t.epoch, Reason: reason}})
		}
		commands = append(commands, state.Command{
			Revoke: &state.Revoke{Operation: op.ID, Epoch: t.epoch, Done: true, Reason: reason},
		})
	}
	return commands
}

// keepLayerCommands returns the commands that note a guest's layers again. The end of its stuck migration forgets
// those at the destination, and the guest may have been found on them.
func (t *takeover) keepLayerCommands(found *state.Instance) (commands []state.Command) {
	in := t.recorded[found.UUID]
	if in == nil || t.stuck[in.Address] == nil {
		return nil
	}
	for _, l := range in.LayersOn(found.Disks) {
		commands = append(commands, state.Command{
			NoteLayer: &state.NoteLayer{Epoch: t.epoch, Instance: in.Address, UUID: in.UUID, Layer: l},
		})
	}
	return commands
}
