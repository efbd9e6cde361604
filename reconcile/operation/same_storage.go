package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// sameStorageStep proves that the pools which the spec calls shared are one storage. Below a mount point that isn't
// mounted, the destination may have an old file under the path of a disk.
func sameStorageStep() Step {
	return Step{
		Name: "shared", Does: "For disks in a shared pool, verify that the destination sees the very files of the source.",
		Do: checkSameStorage, Undo: deleteSharedProbes,
	}
}

// probePatience is how long network storage may take to show a new file on another host.
const probePatience = 5 * time.Second

// proofLife is how long a probe counts for other guests. Each makes a host scan the pool, which a drain or an evacuation
// can't afford for every guest.
const proofLife = 20 * time.Second

// sharing is the claim that two hosts have one storage under a path.
type sharing struct {
	path          string
	maker, reader spec.Address
}

// checkSameStorage compares the times of each file at both ends. In a directory a new file decides, because a snapshot
// of a share keeps all times, and the caches of a network file system may show different ones.
func checkSameStorage(ctx context.Context, r *Runner) error {
	pools := r.journal().SharedPools()
	// A revoking migration gets here only to be finished, because its guest has arrived.
	if len(pools) == 0 || r.isCommitted("moved") || r.op.Phase == state.Revoking {
		return nil
	}
	if err := deleteSharedProbes(ctx, r); err != nil {
		return err
	}
	files := slices.Sorted(maps.Keys(pools))
	dest, err := r.access().StatFiles(ctx, r.op.To, files...)
	if err != nil {
		return err
	}
	source, err := r.access().StatFiles(ctx, r.op.From, files...)
	if isSilent(err) {
		return err
	}
	proven := map[hypervisor.Pool]bool{}
	for _, file := range files {
		there, exists := dest[file]
		isAlike := exists && there == source[file]
		if isAlike && !disk.AreFiles(pools[file]) || proven[pools[file]] {
			continue
		}
		if err := r.proveShared(ctx, pools[file], file, dest, isAlike); err != nil {
			return err
		}
		proven[pools[file]] = true
	}
	return nil
}

// proveShared fails unless the destination sees a new file of the source in a pool. A host whose storage is full or
// failing must be emptied too, so it is then enough that file looks alike at both ends, or that the guest's writes to it
// show at the destination, which has seen it as in before.
func (r *Runner) proveShared(
	ctx context.Context, pool hypervisor.Pool, file string, before map[string]hypervisor.FileInfo, isAlike bool,
) error {
	same, err := r.probeSharedPool(ctx, pool, r.op.To, isAlike)
	if same && err == nil {
		return nil
	}
	if isAlike && err != nil && !isUnanswered(err) && !errors.Is(err, ErrLost) {
		return deleteSharedProbes(ctx, r)
	}
	was, exists := before[file]
	if err == nil {
		sees := "has another file under the path"
		if !exists {
			sees = "doesn't see"
		}
		return fmt.Errorf("%s %s %s, so %s is not the storage that %s has there: mount it on both, or set "+
			"shared = false on its pool", r.hostName(r.op.To), sees, file, disk.PoolPathOf(file), r.hostName(r.op.From))
	}
	if exists && !isSilent(err) && r.access().Wait(ctx, probePatience) == nil {
		if now, _ := r.access().StatFiles(ctx, r.op.To, file); now[file].Modified > was.Modified {
			return nil
		}
	}
	return fmt.Errorf("it can't be verified that %s and %s see the same %s: %w",
		r.hostName(r.op.From), r.hostName(r.op.To), file, err)
}

// probeSharedPool reports whether another host sees a file that the journal's ProbeHost creates in a pool. If the
// guest's files look alike on both, a recent proof is enough.
func (r *Runner) probeSharedPool(
	ctx context.Context, pool hypervisor.Pool, other spec.Address, isAlike bool,
) (bool, error) {
	key := sharing{pool.Path, r.journal().ProbeHost(), other}
	if at, ok := r.env.proofs.Load(key); ok && isAlike && time.Since(at.(time.Time)) < proofLife {
		return true, nil
	}
	token, isReused, err := r.takeProbeToken(ctx)
	if err != nil {
		return false, err
	}
	probe := disk.Named(r.journal().ProbeHost(), pool, r.journal().ProbeName(token))
	if isReused { // The earlier probe is deleted, so a host that still has it has a snapshot or a mirror.
		if has, err := r.fileExists(ctx, disk.Named(other, pool, probe.Name)); has || err != nil {
			return false, err
		}
	}
	err = r.createEmpty(ctx, probe, disk.FileFormat, 512)
	seen := false
	for began := time.Now(); err == nil && !seen && time.Since(began) < probePatience; {
		_, err = r.readFile(ctx, disk.Named(other, pool, probe.Name))
		if seen = err == nil; errors.Is(err, hypervisor.ErrNotFound) {
			err = r.access().Wait(ctx, r.times.Poll)
		}
	}
	if err != nil {
		return false, err
	}
	if seen {
		r.env.proofs.Store(key, time.Now())
	}
	return seen, r.deleteFile(ctx, probe)
}

// takeProbeToken commits a new token. An operation that waits is run again and again, and each run looks for all
// earlier probes, so after a few it keeps the last one.
func (r *Runner) takeProbeToken(ctx context.Context) (token string, isReused bool, err error) {
	const maxTokens = 8
	if used := r.journal().StepsWith(journal.StepProbe); len(used) >= maxTokens {
		return used[len(used)-1], true, nil
	}
	token = hostwork.NewToken()
	return token, false, r.commitStep(ctx, journal.StepProbe+token)
}

func deleteSharedProbes(ctx context.Context, r *Runner) error {
	return r.retire(ctx, r.journal().SharedProbes())
}
