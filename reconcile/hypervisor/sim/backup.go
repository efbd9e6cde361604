package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// BackUpDisks reads the disks and sets the mark at one instant, and then copies them one after the other, as CopyDisk
// does. A mark stays with its volume, and no copy of the volume has it. The copies lose their writeMark, because a
// guest goes back to a backup on purpose.
func (c *conn) BackUpDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, mark string,
	progress func(hypervisor.JobProgress),
) (hypervisor.Copied, error) {
	const method = "BackUpDisks"
	quiesced := false
	if hypervisor.Quiesces(disks) {
		var err error
		if quiesced, err = c.quiesce(ctx, of.UUID); err != nil {
			return hypervisor.Copied{}, err
		}
	}
	begun, err := call(ctx, c.withoutFaults(), method, func(t *txn) (b backupInstant, err error) {
		for _, d := range disks {
			if isDevicePath(d.To) {
				return b, fmt.Errorf("%w: %s is not a file", hypervisor.ErrRefused, d.To)
			}
			if err := t.w.connectDisks(c.host, d.Path); err != nil {
				return b, err
			}
		}
		for i := 0; i < len(disks) && err == nil; i++ {
			err = b.add(t, c.host, disks[i], mark)
		}
		return b, err
	})
	for i := 0; i < len(disks) && err == nil; i++ {
		err = c.copyDisk(ctx, of, disks[i].Path, disks[i].To, progress, &capture{begun.data[i], begun.incremental[i]})
	}
	if err != nil {
		return hypervisor.Copied{}, err
	}
	return call(ctx, c, method, func(t *txn) (hypervisor.Copied, error) {
		for _, d := range disks {
			made := t.w.findFile(c.host, d.To)
			if made.volume == nil || t.w.findFile(c.host, d.Path).volume == nil {
				return hypervisor.Copied{}, fmt.Errorf("%w: %s or its copy is gone", hypervisor.ErrAborted, d.Path)
			}
			made.Written = writeMark{}
			t.logVolume(made.pool, made.name)
		}
		return hypervisor.Copied{Quiesced: quiesced, Incremental: begun.incremental}, nil
	})
}

// backupInstant holds the data to copy for each disk of a backup.
type backupInstant struct {
	data        []Data
	incremental []bool
}

// add reads a disk and sets the mark in it.
func (b *backupInstant) add(t *txn, h *host, d hypervisor.DiskCopy, mark string) error {
	data, err := t.w.readChain(h, d.Path)
	if err != nil {
		return err
	}
	f := t.w.findFile(h, d.Path)
	incremental := slices.Contains(strings.Fields(f.Marks), d.Since)
	if bitmap, kept := f.Dirty[d.Since]; kept { // The marks of earlier versions have no bitmap.
		data = data.Only(bitmap)
	}
	if d.MarkInMemory && f.Format == "raw" {
		if bitmap, kept := t.markInMemory(h, f, d, mark); kept {
			data, incremental = data.Only(bitmap), true
		}
	}
	b.data, b.incremental = append(b.data, data), append(b.incremental, incremental)
	if f.Format == "qcow2" {
		f.Marks, f.Dirty = f.Marks+" "+mark, orEmpty(f.Dirty)
		f.Dirty[mark] = 0
		t.logVolume(f.pool, f.name)
	}
	return nil
}

// ListMarks returns the marks in the volumes of a domain, and in its memory.
func (c *conn) ListMarks(ctx context.Context, of hypervisor.Owner) ([]string, error) {
	return call(ctx, c, "ListMarks", func(t *txn) (marks []string, _ error) {
		d, err := c.host.findOwner(of)
		if err != nil {
			return nil, err
		}
		for _, m := range d.Marks {
			marks = append(marks, m.Name)
		}
		for _, disk := range d.currentDef().Disks {
			if f := t.w.findFile(c.host, disk.Path); f.volume != nil {
				marks = append(marks, strings.Fields(f.Marks)...)
			}
		}
		slices.Sort(marks)
		return slices.Compact(marks), nil
	})
}

// DropMarks removes marks from the volumes of a domain.
func (c *conn) DropMarks(ctx context.Context, of hypervisor.Owner, marks []string) error {
	_, err := call(ctx, c, "DropMarks", func(t *txn) (none, error) {
		d, err := c.host.findOwner(of)
		if err != nil {
			return none{}, err
		}
		if len(d.Marks) > 0 {
			d.Marks = slices.DeleteFunc(d.Marks, func(m memoryMark) bool { return slices.Contains(marks, m.Name) })
			t.logDomain(c.host, of.UUID)
		}
		for _, disk := range d.currentDef().Disks {
			if f := t.w.findFile(c.host, disk.Path); f.volume != nil && f.Marks != "" {
				dropped := func(mark string) bool { return slices.Contains(marks, mark) }
				f.Marks = strings.Join(slices.DeleteFunc(strings.Fields(f.Marks), dropped), " ")
				maps.DeleteFunc(f.Dirty, func(mark string, _ uint32) bool { return dropped(mark) })
				t.logVolume(f.pool, f.name)
			}
		}
		return none{}, nil
	})
	return err
}

// findOwner returns the domain of an owner, or a stand-in for the owner of a lone disk.
func (h *host) findOwner(of hypervisor.Owner) (*domain, error) {
	lone := of.Lone
	if lone == nil {
		return h.findDomain(of.UUID)
	}
	def := hypervisor.Definition{UUID: of.UUID, Disks: []hypervisor.Disk{{Path: lone.Path, Format: lone.Format}}}
	return &domain{Def: def, Power: hypervisor.PowerOff}, nil
}
