package sim

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// BackUpDisks copies the disks one after the other, as CopyDisk does. A mark stays with its volume, and no copy of the
// volume has it. The copies lose their writeMark, because a guest goes back to a backup on purpose.
func (c *conn) BackUpDisks(
	ctx context.Context, uuid string, disks []hypervisor.DiskCopy, mark string, progress func(hypervisor.JobProgress),
) (hypervisor.Copied, error) {
	for _, d := range disks {
		if _, err := c.CopyDisk(ctx, uuid, d.Path, d.To, progress); err != nil {
			return hypervisor.Copied{}, err
		}
	}
	return call(ctx, c, "BackUpDisks", func(t *txn) (done hypervisor.Copied, err error) {
		for _, d := range disks {
			from, v := t.w.findDisk(c.host, d.Path)
			to, made := t.w.findDisk(c.host, d.To)
			if v == nil || made == nil {
				return done, fmt.Errorf("%w: %s or its copy is gone", hypervisor.ErrAborted, d.Path)
			}
			done.Incremental = append(done.Incremental, slices.Contains(strings.Fields(v.Marks), d.Since))
			if v.Format == "qcow2" {
				v.Marks += " " + mark
			}
			made.Written = writeMark{}
			t.logVolume(from, path.Base(d.Path))
			t.logVolume(to, path.Base(d.To))
		}
		return done, nil
	})
}

// DropMarks removes marks from the volumes of a domain.
func (c *conn) DropMarks(ctx context.Context, uuid string, marks []string) error {
	_, err := call(ctx, c, "DropMarks", func(t *txn) (none, error) {
		d, err := c.host.findDomain(uuid)
		if err != nil {
			return none{}, err
		}
		for _, disk := range d.currentDef().Disks {
			if p, v := t.w.findDisk(c.host, disk.Path); v != nil && v.Marks != "" {
				v.Marks = strings.Join(slices.DeleteFunc(strings.Fields(v.Marks), func(mark string) bool {
					return slices.Contains(marks, mark)
				}), " ")
				t.logVolume(p, path.Base(disk.Path))
			}
		}
		return none{}, nil
	})
	return err
}

// MergeCopies only checks that the files exist and fit, because the simulation has no data of guests.
func (c *conn) MergeCopies(
	ctx context.Context, _ string, copies []string, to string, _ func(hypervisor.JobProgress),
) error {
	_, err := call(ctx, c, "MergeCopies", func(t *txn) (none, error) {
		_, into := t.w.findDisk(c.host, to)
		for _, file := range copies {
			if _, v := t.w.findDisk(c.host, file); into == nil || v == nil || v.Incomplete || v.Bytes != into.Bytes {
				return none{}, fmt.Errorf("%w: %s can't be merged into %s", hypervisor.ErrRefused, file, to)
			}
		}
		return none{}, nil
	})
	return err
}
