package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// emptyFileBytes is more than a new, empty volume takes.
const emptyFileBytes = 1 << 20

// fileKey names a file on a host.
type fileKey struct {
	host spec.Address
	path string
}

// checkDestName reports whether the found disk i can keep its path at the destination. It can't if the trash has a file
// of that name, as it does when a guest comes back, or an earlier attempt has left one. Nor can it while another guest
// with that path is on its way there. The name of an overlay or a base is never used twice. Any other file of that
// name is somebody else's, and an error.
func (r *Runner) checkDestName(ctx context.Context, i int) (free bool, err error) {
	d := r.inst.Disks[i]
	pool, isLeft := r.inst.PoolOf(d), len(r.journal().StepsWith(journal.FileStep(journal.StepLeft, i, ""))) > 0
	if isLeft || r.env.Record.State().HasInTrash(r.op.To, pool, d.Path) || len(r.rivalsFor(d)) > 0 ||
		state.IsAdoptedOverlay(d.Path) || r.env.Record.State().IsBaseOn(r.op.To, d.Path) {
		return false, nil
	}
	has, err := r.fileExists(ctx, disk.At(r.op.To, pool, d.Path))
	if has {
		return false, fmt.Errorf("%s has a file %s already, which novaplan leaves alone: rename or remove it there, "+
			"or, if %s sees the same storage, declare that folder as a pool with shared = true",
			r.hostName(r.op.To), d.Path, r.hostName(r.op.From))
	}
	return !r.isDoubted(d.Path), err
}

// isDoubted reports whether a deletion of a file may still arrive at the destination.
func (r *Runner) isDoubted(file string) bool {
	return r.env.Record.State().MayBeDeleted(r.op.To, file)
}

// doubtName precedes a deletion at the destination that may not be the only one for that name.
func (r *Runner) doubtName(ctx context.Context, file string) error {
	return r.commit(ctx, state.Command{Deletion: &state.Deletion{Host: r.op.To, Path: file}})
}

// rivalsFor returns the other migrations under way that bring a disk with the path of d to the destination, each with
// the position of that disk.
func (r *Runner) rivalsFor(d state.Disk) map[*state.Operation]int {
	st, rivals := r.env.Record.State(), map[*state.Operation]int{}
	for _, a := range st.Residents(r.op.To) {
		in, ok := st.Instances.Get(string(a))
		if op := st.Busy(a); ok && op != nil && op.ID != r.op.ID && op.Action == state.Migrate && op.To == r.op.To {
			if i := slices.IndexFunc(in.Disks, func(o state.Disk) bool { return o.Path == d.Path }); i >= 0 {
				rivals[op] = i
			}
		}
	}
	return rivals
}

// isOthersFile reports whether the record says that the destination's file with the path of d is another guest's.
func (r *Runner) isOthersFile(d state.Disk) bool {
	for op, i := range r.rivalsFor(d) {
		rival := journal.StepsOf(*op)
		if slices.ContainsFunc(rival.StepsWith(journal.FileStep(journal.StepMade, i, "")), func(token string) bool {
			return !rival.IsCommitted(journal.FileStep(journal.StepReleased, i, token))
		}) {
			return true
		}
	}
	st := r.env.Record.State()
	return slices.ContainsFunc(st.Residents(r.op.To), func(a spec.Address) bool {
		in, ok := st.Instances.Get(string(a))
		return ok && in.Host == r.op.To && in.UUID != r.inst.UUID &&
			slices.ContainsFunc(in.Disks, func(o state.Disk) bool { return o.Path == d.Path })
	})
}

// releaseName notes that an attempt has no file under the path of disk i.
func (r *Runner) releaseName(ctx context.Context, i int, token string) error {
	return r.commitOnce(ctx, journal.FileStep(journal.StepReleased, i, token))
}

// reserveDestNames commits which found disks keep their paths in an attempt. The others get new names.
func (r *Runner) reserveDestNames(ctx context.Context, token string) error {
	for i, d := range r.inst.Disks {
		if !d.Found || !r.journal().IsCopied(d) || r.journal().IsRehomed(d) || r.journal().IsOnBase(i) {
			continue
		}
		free, err := r.checkDestName(ctx, i)
		if free && err == nil {
			err = r.commitStep(ctx, journal.FileStep(journal.StepFree, i, token))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// createCopy creates the empty file for disk i at a migration's destination, with the format and size of like.
func (r *Runner) createCopy(ctx context.Context, i int, to disk.Ref, like hypervisor.Volume) error {
	token, err := r.lastAttempt(), r.createLike(ctx, to, like)
	switch {
	case !r.isCommitted(journal.FileStep(journal.StepFree, i, token)):
	case err == nil:
		if err := r.clearDoom(ctx, to); err != nil { // The name was free, so its deletion has had its effect.
			return err
		}
		return r.commitStep(ctx, journal.FileStep(journal.StepMade, i, token))
	case errors.Is(err, hypervisor.ErrExists):
		return errors.Join(err, r.releaseName(ctx, i, token))
	}
	return err
}

// deleteNamesake deletes the file that an attempt created under an adopted disk's path. It leaves a file that isn't
// provably that one: if the creation wasn't committed, only an empty file of the right size is.
func (r *Runner) deleteNamesake(ctx context.Context, f journal.File) error {
	if r.isOthersFile(f.Disk) {
		return nil
	}
	d, at, i, token := f.Disk, f.Ref, f.Of, f.Attempt
	v, err := r.readFile(ctx, at)
	if errors.Is(err, hypervisor.ErrNotFound) {
		if r.isCommitted(journal.FileStep(journal.StepMade, i, token)) {
			return r.releaseName(ctx, i, token)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if !r.isCommitted(journal.FileStep(journal.StepMade, i, token)) {
		if !disk.AreFiles(at.Pool) && v.Bytes >= d.Bytes { // Its size is rounded up to whole extents.
			return r.leaveNamesake(ctx, f)
		}
		if v.Allocated > emptyFileBytes || v.Bytes>>10 != d.Bytes>>10 || v.BackingPath != "" {
			return nil
		}
	}
	if dropping := journal.FileStep(journal.StepDropping, i, token); r.isCommitted(dropping) {
		err = r.doubtName(ctx, d.Path)
	} else {
		err = r.commitStep(ctx, dropping)
	}
	if err != nil {
		return err
	}
	if err := r.deleteEntry(ctx, f); err != nil {
		return err
	}
	return r.releaseName(ctx, i, token)
}

// leaveNamesake warns of a logical volume that an attempt has probably created. Unlike a file, it can't be seen to be
// empty, so it could be somebody else's.
func (r *Runner) leaveNamesake(ctx context.Context, f journal.File) error {
	step := journal.FileStep(journal.StepLeft, f.Of, f.Attempt)
	if r.isCommitted(step) {
		return nil
	}
	r.warn(fmt.Sprintf("%[1]s on %[2]s is not deleted: this migration was interrupted while it created a volume of that "+
		"name, and can't prove that this is the one; unless you made it, remove it there with `lvremove %[3]s`",
		f.Disk.Path, r.hostName(f.Ref.Host), advise.Quote(f.Disk.Path)), "code", LogCopyLeft, "path", f.Disk.Path)
	return r.commitOnce(ctx, step)
}

// provideBorrowed makes sure that the destination has a file that the guest only reads, such as an ISO file. The
// hypervisor doesn't copy those, and other guests may use them on both hosts.
func (r *Runner) provideBorrowed(ctx context.Context, i int) error {
	d := r.inst.Disks[i]
	from, to := r.refOf(r.op.From, d), r.refOf(r.op.To, r.journal().DestDisks()[i])
	file := fileKey{r.op.To, to.Path()}
	unlock, err := r.env.borrowing.Lock(ctx, file) // Another migration may be copying the file.
	if err != nil {
		return err
	}
	defer unlock()
	v, err := r.access().DescribeDisk(ctx, from, d)
	if err != nil {
		return fmt.Errorf("%s, which %s reads: %w", d.Path, r.inst.Address, err)
	}
	_, err = r.readFile(ctx, to)
	switch compared := (comparison{file, r.op.From, r.op.Request}); {
	case errors.Is(err, hypervisor.ErrNotFound):
		return r.copyBorrowed(ctx, i, v)
	case err == nil:
		if _, known := r.env.equal.Load(compared); !known {
			if err = r.checkSameContent(ctx, from, to); err == nil {
				r.env.equal.Store(compared, true)
			}
		}
	}
	return err
}

// comparison identifies the migrations that may rely on one comparison of a file: those of one drain.
type comparison struct {
	file    fileKey // at the destination
	source  spec.Address
	request string
}

func (r *Runner) copyBorrowed(ctx context.Context, i int, v hypervisor.Volume) error {
	d, token := r.inst.Disks[i], r.lastAttempt()
	if v.BackingPath != "" {
		return fmt.Errorf("the read-only disk %s has the backing file %s: copy both to %s first", d.Path, v.BackingPath,
			r.hostName(r.op.To))
	}
	to := r.refOf(r.op.To, r.journal().DestDisks()[i])
	if r.isDoubted(to.Path()) {
		r.log.Warn("an unanswered deletion may still hit the new copy", "path", to.Path(), "host", r.hostName(r.op.To))
	}
	if err := r.commitStep(ctx, journal.FileStep(journal.StepFree, i, token)); err != nil {
		return err
	}
	from := transfer.Volume(r.refOf(r.op.From, d), v)
	from.ReadOnly = true
	if err := r.sendToDest(ctx, i, from, to); err != nil {
		return err
	}
	return r.commitStep(ctx, journal.FileStep(journal.StepWhole, i, token))
}

func (r *Runner) checkSameContent(ctx context.Context, from, to disk.Ref) error {
	if same, err := r.haveSameBytes(ctx, from, to); err != nil || same {
		return err
	}
	return fmt.Errorf("%s has another file %s than %s, which novaplan leaves alone: make them equal, or take it "+
		"out of the guest", r.hostName(to.Host), to.Path(), r.hostName(from.Host))
}
