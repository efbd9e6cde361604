package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// These are the units of size of a volume in Ceph and of a logical volume, in bytes.
const (
	sector = 512
	extent = 4 << 20
)

func roundUp(bytes, unit int64) int64 { return max(1, (bytes+unit-1)/unit) * unit }

// availableBytes returns the room for new volumes. A logical volume takes all of its room at once.
func (w *World) availableBytes(h *host, p *pool) int64 {
	p = p.top()
	if p.Full || p.host != "" && h.Full {
		return 0
	}
	if p.kind() != spec.PoolLogical {
		return max(0, w.capacity(h, p)-p.usedWithSubfolders())
	}
	free := w.capacity(h, p)
	for _, v := range p.volumes {
		free -= v.Bytes
	}
	return max(0, free)
}

// allocateExtents gives a new logical volume extents that another guest has had.
func (t *txn) allocateExtents(h *host, v file) error {
	p := v.pool
	v.Bytes = roundUp(v.Bytes, extent)
	if v.Bytes > t.w.availableBytes(h, p) {
		return hypervisor.ErrNoSpace
	}
	at := v.lock().path
	v.Reborn = p.host == "" && slices.ContainsFunc(t.w.deletions, func(d Deletion) bool { return d.Path == at })
	stale := filledWith(Residue)
	v.Data = stale[:]
	t.changeGroup(h, p)
	return nil
}

// groupChange is the latest change of a volume group's metadata.
type groupChange struct {
	by   *host
	boot int // by.powerLosses
	ends time.Time
}

// changeGroup rewrites the metadata of a pool that is a volume group. LVM's lock holds only within one host. A call
// that takes effect late may have read the metadata as soon as it was sent.
func (t *txn) changeGroup(h *host, p *pool) {
	if p.kind() != spec.PoolLogical {
		return
	}
	if last := p.change; t.sent.Before(last.ends) && last.by != h && last.by.powerLosses == last.boot {
		t.addViolation(Violation{Kind: RuinedGroup, Hosts: []string{last.by.name, h.name}, Path: p.path})
	}
	t.replyDelay = t.w.scaled(t.w.opts.GroupChange)
	p.change = groupChange{h, h.powerLosses, t.now.Add(t.replyDelay)}
}

// requireExtents is all that libvirt can do to resize a logical volume.
func (f file) requireExtents(bytes int64) error {
	if bytes > f.Bytes {
		return fmt.Errorf("volume %s: %w: libvirt can't resize a logical volume", f.name, hypervisor.ErrUnsupported)
	}
	return nil
}

// ExtendVolume acts like `lvextend`, by an administrator who zeroes the new extents.
func (w *World) ExtendVolume(hostName, at string, bytes int64) (err error) {
	w.transact(func(t *txn) {
		f := w.findFile(w.host(hostName), at)
		if f.volume == nil {
			err = fmt.Errorf("%s on %s: %w", at, hostName, hypervisor.ErrNotFound)
			return
		}
		t.resize(f, max(f.Bytes, roundUp(bytes, extent)))
	})
	return err
}
