package sim

import (
	"fmt"
	"math/bits"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// maxChain is the length beyond which a backing chain must be a loop.
const maxChain = 200

// layer returns the blocks of the file itself, without those of its backing files.
func (v *volume) layer() (data Data) {
	copy(data[:], v.Data)
	return data
}

// setData gives a file its own blocks, and journals it unless it was deleted meanwhile. Every change of a file's
// content ends here, also one that leaves the blocks as they are.
func (t *txn) setData(f file, data Data) {
	t.touch(f.volume)
	if f.isDevice() {
		f.Written = untracked
	}
	for mark := range f.Dirty {
		f.Dirty[mark] |= data.Differs(f.layer())
	}
	f.Data, f.noise = nil, t.w.opts.BlockBytes*int64(bits.OnesCount32(data.Differs(Data{})))
	if data != (Data{}) {
		f.Data = data[:]
	}
	if f.pool.volumes[f.name] != f.volume {
		return
	}
	if f.Data != nil {
		f.pool.setAllocated(f.volume, max(f.Allocated, min(writtenDisk, f.fileBytes())))
	}
	t.logVolume(f.pool, f.name)
}

// overwrite is setData for a change in place, after which the file is no longer what was uploaded.
func (t *txn) overwrite(f file, data Data) {
	f.Content, f.Size = nil, 0
	t.setData(f, data)
}

// readChain returns what a file holds together with its backing files, as a host sees them.
func (w *World) readChain(h *host, at string) (data Data, err error) {
	var above *pool
	for range maxChain {
		p, v := w.findDisk(h, at)
		if v == nil && above != nil {
			p, v = above, above.unlinked[path.Base(at)]
		}
		if above = p; v == nil {
			return data, fmt.Errorf("%s on %s: %w", at, h.name, hypervisor.ErrNotFound)
		}
		if data, at = data.Over(v.layer()), v.BackingPath; at == "" {
			return data, nil
		}
	}
	return data, fmt.Errorf("%s on %s: %w: it stands on itself", at, h.name, hypervisor.ErrRefused)
}

// ReadFile returns what a file of a host holds, with its backing files. It returns ErrNotFound if one is missing.
func (w *World) ReadFile(hostName, at string) (data Data, err error) {
	w.transact(func(*txn) { data, err = w.readChain(w.host(hostName), at) })
	return data, err
}

// ReadDisk returns what a guest sees on a disk, or would see once started. disk counts its writable disks from 0.
func (w *World) ReadDisk(hostName, uuid string, disk int) (data Data, err error) {
	err = w.actOnDomain(hostName, uuid, func(_ *txn, h *host, d *domain) error {
		at, err := d.writableDisk(disk)
		if err == nil {
			data, err = w.readChain(h, at)
		}
		return err
	})
	return data, err
}

// WriteDisk makes a running guest write a value other than 0 to a disk, and returns what it then sees there. disk
// counts its writable disks from 0. The value determines the block, so that successive values fill different blocks.
func (w *World) WriteDisk(hostName, uuid string, disk int, value uint32) (data Data, err error) {
	err = w.actOnDomain(hostName, uuid, func(t *txn, h *host, d *domain) error {
		at, err := d.writableDisk(disk)
		if err != nil {
			return err
		}
		if err := w.checkWritable(h, d, at); err != nil {
			return err
		}
		t.runAs(Cause{IsWrite: true}, func(t *txn) { t.write(h, d, at, value) })
		data, err = w.readChain(h, at)
		return err
	})
	return data, err
}

// checkWritable returns why a guest can't write to one of its disks now, or nil.
func (w *World) checkWritable(h *host, d *domain, at string) error {
	switch {
	case d.Power != hypervisor.PowerRunning || w.guests.runs[d.Def.UUID] == nil:
		return fmt.Errorf("%w: it is %s", hypervisor.ErrState, d.Power)
	case w.isCutOff(h, at):
		return errAwaitsCeph
	case d.Quiesced:
		return fmt.Errorf("%w: its file systems are frozen", hypervisor.ErrState)
	}
	_, err := w.readChain(h, at)
	return err
}

func (t *txn) write(h *host, d *domain, at string, value uint32) {
	f := t.w.findFile(h, at)
	t.overwrite(f, f.layer().With(value))
	t.dirtyMarks(h, d, at, value)
	t.noteDomain(h, d.Def.UUID)
}

// actOnDomain runs f on a domain at once, whatever the host's faults and condition.
func (w *World) actOnDomain(hostName, uuid string, f func(*txn, *host, *domain) error) (err error) {
	w.transactAs(Cause{ByHand: true}, func(t *txn) {
		h := w.host(hostName)
		var d *domain
		if d, err = h.findDomain(uuid); err == nil {
			err = f(t, h, d)
		}
	})
	return err
}

// writableDisks returns the paths of the disks that a guest can write to.
func writableDisks(def *hypervisor.Definition) (paths []string) {
	for _, disk := range def.Disks {
		if !disk.ReadOnly && !disk.CDROM && disk.Role != hypervisor.DiskConfig && !slices.Contains(paths, disk.Path) {
			paths = append(paths, disk.Path)
		}
	}
	return paths
}

func (d *domain) writableDisk(n int) (string, error) {
	if paths := writableDisks(d.currentDef()); n >= 0 && n < len(paths) {
		return paths[n], nil
	}
	return "", fmt.Errorf("domain %s: writable disk %d: %w", d.Def.Name, n, hypervisor.ErrNotFound)
}
