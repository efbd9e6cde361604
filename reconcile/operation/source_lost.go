package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// lost ends an operation that waits for a host which somebody says is off. It reports false when there is none.
func (j *Job) lost(ctx context.Context, seq Sequence) (Outcome, bool) {
	// what its disk holds is nowhere else
	kept := j.op.Action == state.Create && j.pastReturn(seq.Steps) && j.saidOff(j.inst.Host)
	if kept || j.onDeadHost() {
		return j.hostLost(ctx, seq)
	}
	if o, over := j.sourceLost(ctx); over {
		return o, over
	}
	return j.destLost(ctx)
}

// hostLost ends what was being done to a guest whose host died, or was being undone there: the guest is off, and what
// was committed past the point of no return counts.
func (j *Job) hostLost(ctx context.Context, seq Sequence) (Outcome, bool) {
	_, err := j.own(ctx, j.inst.Host, j.inst.Generation)
	switch {
	case err == nil || !silent(err):
		return Outcome{}, false
	case j.pastReturn(seq.Steps):
		return Outcome{End: Complete, Build: j.result()}, true
	}
	return Outcome{
		End: Undone, Err: fmt.Errorf("%s is said to be off: %w", j.hostName(j.inst.Host), err), Left: j.leftHere(),
	}, true
}

// sourceLost ends a migration whose source died on the way, once somebody says that it is off: nothing more comes from
// there, so the destination alone tells what came of it. A guest that runs there, or was seen to, has arrived. Anything
// else is removed there, and the instance is one of the dead host again. It reports false when the source can be asked,
// or the migration needs it no more.
func (j *Job) sourceLost(ctx context.Context) (Outcome, bool) {
	if j.op.Action != state.Migrate || j.op.Kind.FromDead() || j.did("moved") || j.did(leavingStep) {
		return Outcome{}, false
	}
	if !j.saidOff(j.op.From) {
		return Outcome{}, false
	}
	_, lost := j.own(ctx, j.op.From, j.inst.Generation)
	if lost == nil || !silent(lost) {
		return Outcome{}, false
	}
	d, err := j.own(ctx, j.op.To, j.inst.Generation+1)
	if err != nil {
		return Outcome{}, false
	}
	if d != nil && d.Stamp.Generation == j.inst.Generation+1 && j.op.Kind == state.Live &&
		(sighting(*d) == On || j.did(landedStep)) {
		moved := j.movedRecord()
		return Outcome{End: Complete, Build: j.result(), Moved: &moved}, true
	}
	cause := fmt.Errorf("%s died on the way: %w", j.hostName(j.op.From), lost)
	if err := j.remove(ctx, j.op.To, j.inst.Generation+1); err != nil {
		return Outcome{End: Parked, Err: err, Frozen: true, Revoking: true}, true
	}
	if err := dropPrepared(ctx, j); err != nil {
		return Outcome{End: Parked, Err: err, Frozen: true, Revoking: true}, true
	}
	return Outcome{End: Undone, Err: cause}, true
}

// madeOnDead reports whether a create can't be undone because its host is said to be off, and says nothing. Nothing
// runs there; the files go into the trash, and the definition, if there is one, is removed when the host is back.
func (j *Job) madeOnDead(ctx context.Context) bool {
	if j.op.Action != state.Create || !j.saidOff(j.op.To) {
		return false
	}
	_, err := j.own(ctx, j.op.To, j.inst.Generation)
	return err != nil && silent(err)
}

// leftHere are the files that a resize, a shelving or a snapshot may have made through the instance's host, which died:
// nobody else knows of them, and on shared storage they are full copies of disks.
func (j *Job) leftHere() []state.Disk {
	var left []state.Disk
	if j.op.Action == state.Resize {
		left = slices.DeleteFunc(j.resized().Disks, func(d state.Disk) bool {
			return slices.ContainsFunc(j.inst.Disks, func(had state.Disk) bool { return had.Path == d.Path })
		})
	}
	for _, token := range j.tries() {
		switch {
		case j.op.Action == state.TakeSnapshot:
			for _, root := range j.disks(hypervisor.DiskRoot) {
				left = append(left, j.imageOf(root, token))
			}
		case j.op.Action == state.Shelve, j.op.Kind == state.Keeping:
			left = append(left, j.shelved(token)...)
		}
	}
	return left
}
