package sim

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// An instant snapshot is an entry of its pool that no list shows, with its volume as Parent.

// SnapshotDisks implements hypervisor.Snapshots. Faults match the end of a pause as method "ResumeDomain".
func (c *conn) SnapshotDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress),
) (bool, error) {
	uuid := of.UUID
	quiesced, err := c.quiesce(ctx, uuid)
	if err != nil {
		return false, err
	}
	copies := slices.DeleteFunc(slices.Clone(disks), func(d hypervisor.DiskCopy) bool {
		return d.InstantName() != "" || d.Overlays
	})
	paused := hypervisor.CountKinds(disks) > 1 && c.withoutFaults().PauseDomain(ctx, uuid) == nil
	data, err := c.takeSnapshots(ctx, "SnapshotDisks", of, disks)
	if err == nil && paused {
		err = c.ResumeDomain(ctx, uuid)
	}
	for i := 0; i < len(copies) && err == nil; i++ {
		err = c.copyDisk(ctx, of, copies[i].Path, copies[i].To, progress, &capture{data: data[i]})
		c.world.transact(func(t *txn) {
			if made := t.w.findFile(c.host, copies[i].To); made.volume != nil {
				made.Written = untracked // A guest goes back to it on purpose.
				t.logVolume(made.pool, made.name)
			}
		})
	}
	return quiesced, err
}

// SnapshotVolume implements hypervisor.Snapshots.
func (c *conn) SnapshotVolume(ctx context.Context, _, snapshot string) error {
	volume, _, _ := strings.Cut(snapshot, "@")
	_, err := c.takeSnapshots(ctx, "SnapshotVolume", hypervisor.Owner{}, []hypervisor.DiskCopy{{Path: volume, To: snapshot}})
	return err
}

// takeSnapshots takes the instant snapshots and lays the overlays among disks, and returns what the others hold at that
// instant.
func (c *conn) takeSnapshots(
	ctx context.Context, method string, of hypervisor.Owner, disks []hypervisor.DiskCopy,
) ([]Data, error) {
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return nil, c.admissionError(method, admitted)
	}
	others, err := call(ctx, c.withoutFaults(), method, func(t *txn) (others []Data, err error) {
		for _, d := range disks {
			if err := cmp.Or(c.requireCaller(ctx, method, admitted), t.w.connectDisks(c.host, d.Path)); err != nil {
				return nil, err
			}
		}
		var layers []hypervisor.Layer
		for _, d := range disks {
			data, err := t.w.readChain(c.host, d.Path)
			switch {
			case err != nil:
				return nil, err
			case d.Overlays:
				layers = append(layers, hypervisor.Layer{Base: d.Path, Top: d.To})
			case d.InstantName() == "" && !isDevicePath(d.To):
				others = append(others, data)
			case d.InstantName() == "" || t.w.findFile(c.host, d.To).volume != nil:
				return nil, fmt.Errorf("%w: %s is neither a file nor a new snapshot", hypervisor.ErrAborted, d.To)
			default:
				f, name := t.w.findFile(c.host, d.Path), path.Base(d.To)
				f.pool.volumes[name] = &volume{
					Format: f.Format, Bytes: f.Bytes, Type: f.Type, Parent: f.name,
					Data: slices.Clone(f.Data), Content: f.Content, Size: f.Size,
				}
				t.logVolume(f.pool, name)
			}
		}
		if len(layers) == 0 {
			return others, nil
		}
		d, err := c.host.findOwner(of)
		if err != nil {
			return nil, err
		}
		renames, err := t.prepareLayers(c.host, d, layers)
		if err == nil && of.Lone == nil && len(renames) > 0 {
			err = t.switchDisks(c.host, d, renames)
		}
		if err != nil {
			return nil, err
		}
		for _, l := range layers {
			base := t.w.findFile(c.host, l.Base)
			base.Written = untracked // A guest goes back to it on purpose.
			t.logVolume(base.pool, base.name)
		}
		return others, nil
	})
	if err == nil && admitted.lost {
		return nil, c.unknownOutcome(method, "the answer was lost")
	}
	return others, err
}

// DeleteSnapshot implements hypervisor.Snapshots.
func (c *conn) DeleteSnapshot(ctx context.Context, snapshot string) error {
	_, err := call(ctx, c, "DeleteSnapshot", func(t *txn) (none, error) {
		err := t.w.connectDisks(c.host, snapshot)
		if f := t.w.findFile(c.host, snapshot); err == nil && f.volume != nil && isSnapshotPath(snapshot) {
			t.addDeletion(Deletion{At: t.now, By: c.name, Path: snapshot, Bytes: f.Bytes})
			delete(f.pool.volumes, f.name)
			t.logVolume(f.pool, f.name)
		}
		return none{}, err
	})
	return err
}

func isSnapshotPath(at string) bool {
	return strings.Contains(at, "@") && hypervisor.TypeOf(at).Traits().InstantSnapshots
}
