package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// sameStorageStep proves that the pools which the spec calls shared are one storage. Below a mount point that isn't
// mounted, the destination may have an old file under the path of a disk.
func sameStorageStep() Step {
	return Step{
		Name: "shared", Does: "For disks in a shared pool, verify that the destination sees the very files of the source.",
		Do: checkSameStorage, Undo: deleteSharedProbes,
	}
}

// stepProbePrefix is followed by the token of the probes that may exist in the instance's shared pools.
const stepProbePrefix = "probe "

// probePatience is how long network storage may take to show a new file on another host.
const probePatience = 5 * time.Second

// sharedPools returns the shared pools of the disks that the guest writes to, by the disks' paths.
func (r *Runner) sharedPools() map[string]hypervisor.Pool {
	pools := map[string]hypervisor.Pool{}
	for _, d := range r.inst.Disks {
		if pool := r.inst.PoolOf(d); pool.Shared && !d.Borrowed && d.Role != string(hypervisor.DiskConfig) {
			pools[d.Path] = hypervisorPool(pool)
		}
	}
	return pools
}

// checkSameStorage compares the times of each file at both ends. Where they differ, as they may through the caches of a
// network file system, a new file decides.
func checkSameStorage(ctx context.Context, r *Runner) error {
	pools := r.sharedPools()
	if len(pools) == 0 || r.isCommitted("moved") {
		return nil
	}
	if err := deleteSharedProbes(ctx, r); err != nil {
		return err
	}
	files := slices.Sorted(maps.Keys(pools))
	source, dest, err := r.statAtBothEnds(ctx, files)
	if err != nil {
		return err
	}
	probed := map[hypervisor.Pool]bool{}
	for _, file := range files {
		there, exists := dest[file]
		if exists && there == source[file] || probed[pools[file]] {
			continue
		}
		probed[pools[file]] = true
		if same, err := r.probeSharedPool(ctx, pools[file]); err != nil {
			return err
		} else if same {
			continue
		}
		sees := "has another file under the path"
		if !exists {
			sees = "doesn't see"
		}
		return fmt.Errorf("%s %s %s, so %s is not the storage that %s has there: mount it on both, or set "+
			"shared = false on its pool", r.hostName(r.op.To), sees, file, path.Dir(file), r.hostName(r.op.From))
	}
	return nil
}

func (r *Runner) statAtBothEnds(
	ctx context.Context, files []string,
) (source, dest map[string]hypervisor.FileInfo, err error) {
	h, err := r.host(ctx, r.op.From)
	if err == nil {
		source, err = h.StatFiles(ctx, files)
	}
	if err == nil {
		h, err = r.host(ctx, r.op.To)
	}
	if err == nil {
		dest, err = h.StatFiles(ctx, files)
	}
	return source, dest, err
}

// probeSharedPool reports whether the destination sees a file that the source creates in a pool.
func (r *Runner) probeSharedPool(ctx context.Context, pool hypervisor.Pool) (bool, error) {
	token := newToken()
	if err := r.commitStep(ctx, stepProbePrefix+token); err != nil {
		return false, err
	}
	probe := r.probeName(token)
	source, err := r.storageHostFor(ctx, r.op.From, pool)
	if err == nil {
		_, err = source.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: probe, Format: "raw", Bytes: 512})
	}
	seen := false
	for began := time.Now(); err == nil && !seen && time.Since(began) < probePatience; {
		_, err = r.readFile(ctx, place{r.op.To, pool, probe})
		if seen = err == nil; errors.Is(err, hypervisor.ErrNotFound) {
			err = r.wait(ctx, r.times.Poll)
		}
	}
	if err != nil {
		return false, err
	}
	return seen, r.deleteFile(ctx, r.op.From, pool, probe)
}

func deleteSharedProbes(ctx context.Context, r *Runner) error {
	for _, step := range r.op.Steps {
		token, isProbe := strings.CutPrefix(step, stepProbePrefix)
		if !isProbe {
			continue
		}
		for _, pool := range r.sharedPools() {
			if err := r.deleteFile(ctx, r.op.From, pool, r.probeName(token)); err != nil {
				return err
			}
		}
	}
	return nil
}
