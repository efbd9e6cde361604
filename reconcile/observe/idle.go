package observe

import (
	"context"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// RootSizer is implemented by hosts on which a folder may lie under a mount that is missing: a pool of another size
// than their root directory's file system, in bytes, lies on something that was mounted.
type RootSizer interface {
	RootSize(ctx context.Context) (int64, error)
}

// settle decides whether the storage of a pool is there, once its size is known, and tells the host of an inactive one
// that it may start it. It fails only when the host doesn't answer.
func (l Look) settle(ctx context.Context, address spec.Address, open hypervisor.Host, s *seenPool) error {
	e := evidence{
		idle: s.info.Idle, size: s.info.Capacity >> 20,
		ours: s.ours, before: recordedPool(l.Recorded(address), s.pool.Path),
	}
	if !e.settled() {
		files, err := peekVolumes(ctx, open, hypervisor.Pool{Path: s.pool.Path, Shared: s.pool.Shared})
		if silent(err) {
			return err
		}
		e.files = files
		if root, ok := open.(RootSizer); ok {
			size, err := root.RootSize(ctx)
			if silent(err) {
				return err
			}
			e.root = size >> 20
		}
	}
	s.doubt = e.doubt()
	if s.info.Idle == nil && s.doubt == "" {
		return nil
	}
	s.idle = &planner.IdlePool{
		Path: s.pool.Path, Why: s.doubt,
		Lost: s.doubt != "" && len(e.ours) > 0 && (s.info.Idle == nil || !s.info.Idle.Mounts),
	}
	if idle := s.info.Idle; idle != nil {
		s.idle.Name = idle.Name
		if s.doubt == "" {
			open.VouchPool(hypervisor.Pool{Path: s.pool.Path, Shared: s.pool.Shared})
		}
		if idle.Mounts && e.before != nil { // it shows its size when it is started
			s.info.Capacity, s.info.Available = e.before.CapacityMiB<<20, e.before.AvailableMiB<<20
		}
	}
	return nil
}

// evidence is what tells the storage of a pool from an empty folder under a mount that is missing. Sizes are in MiB.
type evidence struct {
	idle   *hypervisor.IdlePool // nil: the pool is active, or would be made
	size   int64                // of the file system that its folder is on
	root   int64                // of the one that the host's root directory is on; 0: not known
	before *state.PoolInventory // as recorded, nil when nobody has seen it
	ours   map[string]bool      // names of the files that the record has there
	files  []hypervisor.Volume
}

// settled reports whether nothing more has to be looked at: the size is that of always, or an active pool has nothing
// to compare.
func (e *evidence) settled() bool {
	// two disks are hardly ever the same to the MiB
	if e.before != nil && e.before.CapacityMiB == e.size && e.size > 0 {
		return true
	}
	if e.idle == nil {
		return e.before == nil || len(e.ours) == 0
	}
	return e.idle.Mounts
}

// doubt says, as a clause, why the storage may not be there; "": it is.
func (e *evidence) doubt() string {
	switch {
	case e.idle != nil && e.idle.Mounts && e.before == nil:
		return "its size shows only once it is started"
	case e.settled(), e.hasOurs(), e.size > 0 && e.root > 0 && e.size != e.root:
		return ""
	case e.size == 0:
		return "its folder is missing"
	case len(e.ours) > 0 && e.before != nil && e.root == e.size:
		return fmt.Sprintf("%s there, and its folder is on the host's system disk: something isn't mounted",
			noneOf(len(e.ours)))
	case e.idle == nil:
		return "" // the files are gone, which is said of each
	case len(e.ours) > 0:
		return noneOf(len(e.ours)) + " there"
	case len(e.files) == 0:
		return "its folder is empty and on the host's system disk, so something may have to be mounted there"
	case e.before != nil:
		return "its folder is on the host's system disk, which it wasn't: something may have to be mounted there"
	}
	return ""
}

func noneOf(n int) string {
	if n == 1 {
		return "the one file that the record has there isn't"
	}
	return fmt.Sprintf("none of the %d files that the record has there is", n)
}

// hasOurs reports whether a file of ours is there. Without one on record, an image that we cached will do.
func (e *evidence) hasOurs() bool {
	for i := range e.files {
		name := e.files[i].Name
		if e.ours[name] || len(e.ours) == 0 && strings.HasPrefix(name, imagePrefix) {
			return true
		}
	}
	return false
}

// unavailable is a pool of which nothing can be had now. What is known of it stays on record: it tells the pool when it
// is back.
func unavailable(before state.PoolInventory) state.PoolInventory {
	before.AvailableMiB, before.OtherMiB = 0, before.CapacityMiB-before.WrittenMiB
	return before
}
