package observe

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// RootSizer is implemented by hosts on which a pool's folder may be an unmounted mount point. RootSize returns the size
// of the root file system in bytes; a pool of any other size is on a mounted file system.
type RootSizer interface {
	RootSize(ctx context.Context) (int64, error)
}

// checkPoolMounted decides whether the storage of a pool of known size is present. If so, it allows the driver to start
// an inactive pool. It fails only if the host or the pool doesn't respond.
func (ob Observer) checkPoolMounted(
	ctx context.Context, address spec.Address, conn hypervisor.Storage, s *observedPool,
) error {
	e := mountEvidence{
		idle: s.info.Idle, size: s.info.Capacity >> 20,
		recordedFiles: s.recordedFiles, before: recordedPool(ob.Recorded(address), s.pool.Path),
	}
	hasMountPoint := s.pool.Traits().Files
	if hasMountPoint && !e.isConclusive() {
		files, err := s.peek(ctx, conn, hypervisor.NamesOnly)
		if isUnresponsive(err) || hypervisor.IsPoolSilent(err) {
			return err
		}
		e.files, e.crowded = files, errors.Is(err, hypervisor.ErrTooManyFiles)
		if root, ok := conn.(RootSizer); ok {
			size, err := root.RootSize(ctx)
			if isUnresponsive(err) || hypervisor.IsPoolSilent(err) && !e.hasOwnFile() {
				return err
			}
			e.root = size >> 20
		}
	}
	if hasMountPoint {
		s.doubt = e.reasonForDoubt()
	}
	if s.info.Idle == nil && s.doubt == "" {
		return nil
	}
	s.idle = &observed.IdlePool{
		Path: s.pool.Path, Why: s.doubt, NoFolder: s.doubt == noFolder,
		Lost: s.doubt != "" && len(e.recordedFiles) > 0 && (s.info.Idle == nil || !s.info.Idle.Mounts),
	}
	if idle := s.info.Idle; idle != nil {
		s.idle.Name = idle.Name
		if s.doubt == "" {
			conn.VouchPool(s.port())
		}
		if idle.Mounts && e.before != nil { // such a pool reports its size only once it is started
			s.info.Capacity, s.info.Available = e.before.CapacityMiB<<20, e.before.AvailableMiB<<20
		}
	}
	return nil
}

// mountEvidence holds the facts that distinguish a pool's storage from an empty mount point. Sizes are in MiB.
type mountEvidence struct {
	idle          *hypervisor.InactivePool // nil if the pool is active or doesn't exist yet
	size          int64                    // of the file system that holds the pool's folder
	root          int64                    // of the host's root file system; 0 if unknown
	before        *state.PoolInventory     // as recorded; nil if it was never observed
	recordedFiles map[string]bool          // names of the files that the record has there
	files         []hypervisor.Volume
	crowded       bool // it has too many files to list, so it is no bare mount point
}

// isConclusive reports whether the decision needs no list of files: the size is as recorded, an active pool has nothing
// to compare with, or an inactive pool mounts its own storage.
func (e *mountEvidence) isConclusive() bool {
	// Two file systems hardly ever have the same size to the MiB.
	if e.before != nil && e.before.CapacityMiB == e.size && e.size > 0 {
		return true
	}
	if e.idle == nil {
		return e.before == nil || len(e.recordedFiles) == 0
	}
	return e.idle.Mounts
}

// isOnRoot reports whether the folder has the size of the root file system. That of ZFS changes between two looks.
func (e *mountEvidence) isOnRoot() bool {
	return max(e.size-e.root, e.root-e.size) <= min(64, e.root/1024)
}

const noFolder = "its folder is missing"

// reasonForDoubt returns a clause that explains why the storage may be missing, or "" if it is present.
func (e *mountEvidence) reasonForDoubt() string {
	switch {
	case e.idle != nil && e.idle.Mounts && e.before == nil:
		return "its size shows only once it is started"
	case e.isConclusive(), e.hasOwnFile(), e.crowded, e.size > 0 && e.root > 0 && !e.isOnRoot():
		return ""
	case e.size == 0:
		return noFolder
	case len(e.recordedFiles) > 0 && e.before != nil && e.isOnRoot():
		return fmt.Sprintf("%s there, and its folder is on the host's system disk: something isn't mounted",
			describeMissingFiles(len(e.recordedFiles)))
	case e.idle == nil:
		return "" // the files are gone, and each is reported separately
	case len(e.recordedFiles) > 0:
		return describeMissingFiles(len(e.recordedFiles)) + " there"
	case len(e.files) == 0:
		return "its folder is empty and on the host's system disk, so something may have to be mounted there"
	case e.before != nil:
		return "its folder is on the host's system disk, which it wasn't: something may have to be mounted there"
	}
	return ""
}

func describeMissingFiles(n int) string {
	if n == 1 {
		return "the only recorded file isn't"
	}
	return fmt.Sprintf("none of the %d recorded files is", n)
}

// hasOwnFile reports whether the pool holds a recorded file or, if none is recorded, a cached image.
func (e *mountEvidence) hasOwnFile() bool {
	for i := range e.files {
		name := e.files[i].Name
		if e.recordedFiles[name] || len(e.recordedFiles) == 0 && strings.HasPrefix(name, imagePrefix) {
			return true
		}
	}
	return false
}

// withoutFreeSpace returns the inventory of a pool that is unusable for now. Its size stays in the record, to recognize
// the pool when it returns.
func withoutFreeSpace(before state.PoolInventory) state.PoolInventory {
	before.AvailableMiB, before.OtherMiB = 0, before.CapacityMiB-before.WrittenMiB
	return before
}
