package libvirt

import (
	"context"
	"errors"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// BackUpDisks implements hypervisor.Backups.
func (h *host) BackUpDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, mark string,
	progress func(hypervisor.JobProgress),
) (done hypervisor.Copied, err error) {
	var paths []string
	for _, d := range disks {
		paths = append(paths, d.Path)
	}
	ctx = h.apartIfOnCeph(ctx, of.UUID, paths...)
	err = h.withDisksOf(ctx, "back up", of, paths, func(dom golibvirt.Domain, open []openDisk) error {
		copies := make([]backupCopy, len(open))
		for i := range open {
			copies[i] = newBackupCopy(open[i], disks[i])
		}
		if err := h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.vet(copies) }); err != nil {
			return err
		}
		push, err := h.preparePush(ctx, dom, copies)
		if err != nil {
			return err
		}
		done.Quiesced, err = h.atInstant(ctx, dom, disks, func() error {
			return h.do(ctx, func(rpc *golibvirt.Libvirt) error { // A frozen guest must not wait for a flush.
				return push.begin(rpc, mark)
			})
		})
		if reply.HasCode(err, golibvirt.ErrOperationUnsupported) {
			return fmt.Errorf("%w: %s: %s", hypervisor.ErrUnsupported, backupVersions, err)
		}
		if forgotten := h.onBitmaps(ctx, dom, bitmaps.forget); err != nil || forgotten != nil {
			return errors.Join(err, forgotten)
		}
		for _, c := range copies {
			done.Incremental = append(done.Incremental, c.since != "")
		}
		return push.await(ctx, disks, progress)
	})
	return done, err
}

// keepSparse keeps a running backup job from storing a disk's zeros. QEMU sees no holes in a logical volume or an RBD
// clone, so the copy would be as large as the disk. If this fails, as when the job has ended, the copy is still right.
func (h *host) keepSparse(ctx context.Context, dom golibvirt.Domain, disk, to string) {
	if hypervisor.TypeOf(disk).Traits().Files {
		return
	}
	if err := h.monitor(ctx, dom).DetectZeros(to); err != nil {
		h.opts.Logger.Debug("a copy may store its zeros", "file", to, "error", err)
	}
}

// ListMarks implements hypervisor.Backups.
func (h *host) ListMarks(ctx context.Context, of hypervisor.Owner) ([]string, error) {
	listed := make(chan []string, 1) // The work on a copier outlasts a cancelled call.
	err := h.withDisksOf(ctx, "list bitmaps of", of, nil, func(dom golibvirt.Domain, _ []openDisk) error {
		marks, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) ([]string, error) {
			return bitmaps{rpc, dom}.marks()
		})
		listed <- marks
		return err
	})
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	return <-listed, nil
}

// DropMarks implements hypervisor.Backups.
func (h *host) DropMarks(ctx context.Context, of hypervisor.Owner, marks []string) error {
	return h.withDisksOf(ctx, "drop bitmaps of", of, nil, func(dom golibvirt.Domain, open []openDisk) (err error) {
		if slices.ContainsFunc(open, openDisk.isMarkableInMemory) {
			// EndCopy overlooks our jobs if somebody has aborted libvirt's.
			err = errors.Join(h.endOwnJobs(ctx, dom),
				h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.dropFromMemory(marks) }))
		}
		for _, mark := range marks {
			err = errors.Join(err, h.onBitmaps(ctx, dom, func(d bitmaps) error { return d.drop(open, mark) }))
		}
		return err
	})
}

func (h *host) onBitmaps(ctx context.Context, dom golibvirt.Domain, call func(bitmaps) error) error {
	_, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (struct{}, error) {
		return struct{}{}, call(bitmaps{rpc: rpc, dom: dom})
	})
	return err
}

// resizeVolumeRef resizes a file that no domain uses, despite bitmaps that a crash has left inconsistent.
func (h *host) resizeVolumeRef(ctx context.Context, ref golibvirt.StorageVol, file string, bytes int64) error {
	resize := func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolResize(ref, uint64(bytes), 0) }
	if err := h.do(ctx, resize); !reply.IsAboutBitmap(err) {
		return err
	}
	disk := []domainxml.CopierSource{{Path: file, Format: "qcow2"}}
	err := h.withCopier(ctx, uuid.New(), disk, func(dom golibvirt.Domain) error {
		return h.onBitmaps(ctx, dom, bitmaps.dropBroken)
	})
	if err != nil {
		return err
	}
	return h.do(ctx, resize)
}

// withDisksOf is withOpenDisks for an owner, which may have a lone disk instead of a domain.
func (h *host) withDisksOf(
	ctx context.Context, verb string, of hypervisor.Owner, paths []string, fn func(golibvirt.Domain, []openDisk) error,
) error {
	if of.Lone != nil {
		return h.failChange(verb+" "+of.Lone.Path, h.withLoneDisk(ctx, of.UUID, *of.Lone, paths, fn))
	}
	return h.withOpenDisks(ctx, verb, of.UUID, paths, fn)
}

// withOpenDisks calls fn with an active domain that has the disks at paths, in that order: the domain itself, or a
// temporary one if it is off. Without paths it takes all disks that can hold a bitmap.
func (h *host) withOpenDisks(
	ctx context.Context, verb, id string, paths []string, fn func(golibvirt.Domain, []openDisk) error,
) error {
	action := verb + " domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	state, err := h.readState(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return h.failRead(action, err)
	}
	decoded, err := h.decodeDomain(ctx, text)
	if err != nil {
		return h.failRead(action, err)
	}
	all, err := parseOpenDisks(text, decoded)
	if err != nil {
		return h.failRead(action, err)
	}
	var disks []openDisk
	for _, path := range paths {
		at := slices.IndexFunc(all, func(d openDisk) bool { return d.Path == path })
		if at < 0 {
			return h.failAs(action, hypervisor.ErrNotFound, "it has no disk %s", path)
		}
		disks = append(disks, all[at])
	}
	if paths == nil {
		disks = slices.DeleteFunc(all, func(d openDisk) bool {
			return !d.isMarkable() && !(state.isActive() && d.isMarkableInMemory())
		})
	}
	if state.isActive() {
		return h.failChange(action, fn(dom, disks))
	}
	var sources []domainxml.CopierSource
	for i := range disks {
		disks[i].Sparse = ctx.Value(apartKey{}) != nil && !disks[i].ReadOnly // QEMU sees no holes in a clone.
		disks[i].dev, sources = domainxml.CopierDisk(i), append(sources, disks[i].CopierSource)
	}
	return h.failChange(action, h.whileUnstarted(ctx, dom, decoded.Name, sources, func() error {
		return h.withCopier(ctx, copierID(id), sources, func(copier golibvirt.Domain) error { return fn(copier, disks) })
	}))
}

// withLoneDisk is withOpenDisks for a disk that no domain has.
func (h *host) withLoneDisk(
	ctx context.Context, id string, lone hypervisor.Content, paths []string,
	fn func(golibvirt.Domain, []openDisk) error,
) error {
	source := domainxml.CopierSource{Path: lone.Path, Format: lone.Format, Sparse: isInCeph(lone.Path)}
	disk := openDisk{dev: domainxml.CopierDisk(0), CopierSource: source}
	switch {
	case paths == nil && !disk.isMarkable():
		return nil
	case paths != nil && !slices.Equal(paths, []string{lone.Path}):
		return fmt.Errorf("%w: it has no disks %q", hypervisor.ErrNotFound, paths)
	}
	return h.withCopier(ctx, copierID(id), []domainxml.CopierSource{source}, func(copier golibvirt.Domain) error {
		return fn(copier, []openDisk{disk})
	})
}

// backupVersions explains why a host refuses to begin a backup.
const backupVersions = "full backups need libvirt 7.2, and incremental ones libvirt 7.6 and QEMU 6.1"
