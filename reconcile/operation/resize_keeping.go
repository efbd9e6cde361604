package operation

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// keepingResizeSteps are those of a resize, with copies of the disks made before anything is done to them.
func keepingResizeSteps() []Step {
	steps := slices.Insert(resizeSteps(), 1,
		Step{
			Name: "space", Does: "Check that the pool has room for a full copy of each disk.",
			Is: measured(onShelfOnce), Do: roomOnShelf,
		})
	grow := slices.IndexFunc(steps, func(s Step) bool { return s.Name == "grow" })
	return slices.Insert(steps, grow,
		Step{
			Name: "copy", Does: "Copy each disk, with all that it stands on, as it is now.", Is: onShelfOnce,
			Do: fillShelf, Undo: clearShelf,
		},
		Step{
			Name: "kept", Does: "Read the copies back: whole qcow2 files of those sizes. " +
				"They are kept until somebody confirms or reverts the resize.",
			Do: verifyKept, Committed: true,
		})
}

func verifyKept(ctx context.Context, j *Job) error {
	defer func() { j.images = nil }() // which are those of a shelved instance
	return verifyShelf(ctx, j)
}

// onShelfOnce: what was read back isn't copied again, for the guest may have run since.
func onShelfOnce(ctx context.Context, j *Job) (bool, error) {
	if j.did("kept") {
		return true, nil
	}
	return onShelf(ctx, j)
}

// kept is what a resize keeps of the instance as it was; nil when that is nothing. The record puts the time in at which
// it ends: the one here is for who has only the stamp.
func (j *Job) kept() *state.Kept {
	tokens := j.tries()
	if j.op.Kind != state.Keeping || !j.did("kept") {
		return nil
	}
	return &state.Kept{
		Flavor: j.inst.Flavor, Size: j.inst.Size, Spare: j.inst.Spare, Disks: j.shelved(tokens[len(tokens)-1]),
		At: time.Now().UTC(),
	}
}

// confirmSteps end the time in which a resize could be taken back. The end of the operation makes the copies trash.
func confirmSteps() []Step {
	return []Step{
		look(),
		{Name: "stamp", Does: "Write a stamp into the domain that names no copies.", Do: restampConfirmed},
	}
}

func restampConfirmed(ctx context.Context, j *Job) error {
	after := *j
	after.inst = j.inst.Confirmed()
	return restamp(ctx, &after)
}

// revertSteps have an instance go on from the copies that a resize kept, with the size that it had. What it has run on
// since goes to the trash when it runs.
func revertSteps() []Step {
	return []Step{
		look(),
		wasOn(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: endedOnce,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: endedOnce,
			Do: cutHere, Committed: true},
		{Name: "define", Does: "Define the domain with the copies and its former size, and commit that.", Is: isDefined,
			Do: define, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start it, when it ran before.", Is: runsAnew, Do: start},
		{Name: "booted", Does: "Read back that it runs on the copies, and commit that: " +
			"the disks that it had since the resize are trash now.",
			Do: verifyAnew, Committed: true, Final: true},
	}
}
