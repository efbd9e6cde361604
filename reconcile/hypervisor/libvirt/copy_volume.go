package libvirt

import (
	"context"
	"fmt"
	"path"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// volumeCopy is one run of CopyVolume.
type volumeCopy struct {
	hypervisor.VolumeCopy
	h        *host
	id       string
	progress func(hypervisor.SendProgress)
}

// CopyVolume implements hypervisor.RawPools. The copy is compared by another process than has written it, which sees
// only what has left QEMU's caches.
func (h *host) CopyVolume(
	ctx context.Context, id string, req hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	if progress == nil {
		progress = func(hypervisor.SendProgress) {}
	}
	c, action := volumeCopy{req, h, id, progress}, "fill "+req.To.Path
	if c.From.Path == c.To.Path {
		return h.failAs(action, hypervisor.ErrRefused, "it is its own source")
	}
	bytes, err := h.measureTarget(ctx, c.To)
	if err != nil {
		return err
	}
	from := domainxml.CopierSource{Path: c.From.Path, Format: c.From.Format, Backing: c.Below, ReadOnly: true}
	to := domainxml.CopierSource{Path: c.To.Path, Format: c.To.Format}
	switch {
	case c.Compress:
		if err = c.compress(ctx, from); err == nil {
			err = c.check(ctx, from, to)
		}
	case len(c.Below) >= filesPerBatch:
		err = c.mergeInBatches(ctx, to, bytes)
	default:
		err = c.mirror(ctx, from, to, bytes)
	}
	return h.failChange(action, err)
}

// mirror writes all of the target, and checks it.
func (c volumeCopy) mirror(ctx context.Context, from, to domainxml.CopierSource, bytes int64) error {
	err := c.h.withStaging(ctx, copierID(c.id), func(s staging) error { return s.fill(ctx, from, to, bytes, c.reportJob) })
	if err != nil {
		return err
	}
	return c.check(ctx, from, to)
}

// check compares the target with its source, if the caller has asked for that.
func (c volumeCopy) check(ctx context.Context, from, to domainxml.CopierSource) error {
	if c.Bytes == 0 {
		return nil
	}
	to.ReadOnly = true
	return c.compare(ctx, []domainxml.CopierSource{from, to})
}

// measureTarget returns the size of a volume that is to be filled.
func (h *host) measureTarget(ctx context.Context, to hypervisor.Content) (int64, error) {
	volume, err := h.volumeAt(ctx, to.Path)
	if to.Format != "qcow2" && volume.FileBytes > 0 { // libvirt guesses the format from the content.
		return wholeSectors(volume.FileBytes), err
	}
	return volume.Bytes, err
}

func (h *host) volumeAt(ctx context.Context, file string) (hypervisor.Volume, error) {
	return h.GetVolume(ctx, hypervisor.Pool{Path: path.Dir(file)}, path.Base(file))
}

// fill copies a volume, or zeros if it has no path, into one that is bytes long. QEMU mirrors only between disks of
// equal size, so it copies an empty overlay of that size, which also keeps it from writing to the source.
func (s staging) fill(
	ctx context.Context, from, to domainxml.CopierSource, bytes int64, progress func(hypervisor.JobProgress),
) error {
	return s.withFile(ctx, "qcow2", bytes, func(overlay domainxml.CopierSource, _ golibvirt.StorageVol) error {
		if from.Path != "" {
			overlay.Base = &from
		}
		return s.h.copyByMirror(ctx, s.id, overlay, to, bytes, progress)
	})
}

// copyByMirror has a temporary domain mirror a temporary file. QEMU flushes the target before it calls a mirror ready,
// and nothing writes to the source, so the copy is then complete.
func (h *host) copyByMirror(
	ctx context.Context, id uuid.UUID, from, to domainxml.CopierSource, bytes int64,
	progress func(hypervisor.JobProgress),
) error {
	target, err := h.withLogins(ctx, to.MirrorXML())
	if err != nil {
		return err
	}
	from.Sparse = true
	disks := []domainxml.CopierSource{from}
	if from.Base != nil && from.Base.Format == "qcow2" {
		// An AppArmor profile covers the backing files in a header only for a disk whose XML names none.
		disks = append(disks, domainxml.CopierSource{Path: from.Base.Path, Format: "qcow2", ReadOnly: true})
	}
	begin := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		params := []golibvirt.TypedParam{bufferParam(bytes, 0)}
		return rpc.DomainBlockCopy(dom, domainxml.CopierDisk(0), target, params, mirrorFlags)
	}
	return h.runMirror(ctx, id, mirrorJob{disks: disks, to: to.Path, bytes: bytes, begin: begin}, progress)
}

// mirrorJob is a job that writes the first disk of a copier into a volume.
type mirrorJob struct {
	disks []domainxml.CopierSource
	to    string
	bytes int64
	begin func(*golibvirt.Libvirt, golibvirt.Domain) error
}

// runMirror starts a copier, and ends it when its job is ready.
func (h *host) runMirror(
	ctx context.Context, id uuid.UUID, job mirrorJob, progress func(hypervisor.JobProgress),
) error {
	from, bytes := job.disks[0], job.bytes
	err := h.onCopier(ctx, id, job.disks, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		if bytes%(1<<10) != 0 { // libvirt has rounded an overlay up to KiB.
			err := rpc.DomainBlockResize(dom, domainxml.CopierDisk(0), uint64(bytes), golibvirt.DomainBlockResizeBytes)
			if err != nil {
				return err
			}
		}
		if err := checkBaseFits(rpc, dom, from); err != nil {
			return err
		}
		if err := job.begin(rpc, dom); err != nil {
			return err
		}
		for wait := 5 * time.Millisecond; pause(ctx, wait); wait = min(2*wait, progressInterval/5) {
			if done, err := pollMirror(rpc, dom, job.to, progress); done || err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return h.explainMirror(ctx, job.to, err)
	}
	return nil
}

// checkBaseFits refuses an overlay that would cut off the end of its base.
func checkBaseFits(rpc *golibvirt.Libvirt, dom golibvirt.Domain, overlay domainxml.CopierSource) error {
	if overlay.Base == nil || overlay.Base.Length > 0 {
		return nil
	}
	records, err := rpc.ConnectGetAllDomainStats([]golibvirt.Domain{dom}, uint32(golibvirt.DomainStatsBlock),
		uint32(golibvirt.ConnectGetAllDomainsStatsBacking))
	if err != nil {
		return err
	}
	var room, needed int64
	for _, r := range records {
		room, needed = typedParams(r.Params).integer("block.0.capacity"), typedParams(r.Params).integer("block.1.capacity")
	}
	if needed > room || room == 0 {
		return fmt.Errorf("%w: it has %d bytes, and %s has %d", hypervisor.ErrRefused, room, overlay.Base.Path, needed)
	}
	return nil
}

// helperID returns a new UUID for a copier that no later call has to find. libvirt keeps a log for each name, which is
// made of the first four bytes, so these repeat.
func (h *host) helperID() uuid.UUID {
	id := uuid.New()
	copy(id[:], []byte{0, 0, 0, byte(h.helpers.Add(1))})
	return id
}
