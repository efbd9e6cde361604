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
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// volumeCopy is one run of CopyVolume.
type volumeCopy struct {
	hypervisor.VolumeCopy
	h        *host
	id       string
	isBlank  bool // the target is a qcow2 file that has never had data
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
	c, action := volumeCopy{VolumeCopy: req, h: h, id: id, progress: progress}, "fill "+req.To.Path
	if c.From.Path == c.To.Path {
		return h.failAs(action, hypervisor.ErrRefused, "it is its own source")
	}
	target, err := h.volumeAt(ctx, c.To.Path)
	if err != nil {
		return err
	}
	bytes := sizeOf(target, c.To.Format)
	c.isBlank = c.To.Format == "qcow2" && isBlank(target)
	from := domainxml.CopierSource{Path: c.From.Path, Format: c.From.Format, Backing: c.Below, ReadOnly: true}
	to := domainxml.CopierSource{Path: c.To.Path, Format: c.To.Format}
	switch {
	case c.Compress:
		if err = c.compress(ctx, from); err == nil {
			err = c.check(ctx, from, to)
		}
	case c.Onto.Length > 0:
		err = c.layOver(ctx, c.oldestFirst(), to, bytes)
	case len(c.Below) >= filesPerBatch:
		err = c.mergeInBatches(ctx, to, bytes)
	default:
		err = c.mirror(ctx, from, to, bytes)
	}
	return h.failChange(action, err)
}

// mirror gives the target the content of a disk, and checks it.
func (c volumeCopy) mirror(ctx context.Context, from, to domainxml.CopierSource, bytes int64) error {
	job := mirrorJob{bytes: bytes, mayWrite: c.MayWrite}
	job.skipsHoles = c.isBlank && c.Bytes > 0 && hypervisor.TypeOf(from.Path).Traits().Thin
	// A job that skips holes is steered from outside the copier's session.
	apart := c.h.apartIfOnCeph(ctx, "", from.Path)
	err := c.h.withStaging(ctx, copierID(c.id), func(s staging) error {
		return s.fill(apart, from, to, job, c.reportJob)
	})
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

// sizeOf returns the size of the disk in a volume that has a format.
func sizeOf(v hypervisor.Volume, format string) int64 {
	if format != "qcow2" && v.FileBytes > 0 { // libvirt guesses the format from the content.
		return wholeSectors(v.FileBytes)
	}
	return v.Bytes
}

// isBlank reports whether a qcow2 file has no backing file, and no room for more than a new one has: a cluster each for
// its header, its table and its block of reference counts, and its L1 table.
func isBlank(v hypervisor.Volume) bool {
	const cluster = hypervisor.ClusterBytes
	const l1Span = cluster / 8 * cluster / 8 * cluster // what one cluster of the L1 table maps
	return v.BackingPath == "" && v.FileBytes > 0 && v.FileBytes <= (3+(v.Bytes+l1Span-1)/l1Span)*cluster
}

func (h *host) volumeAt(ctx context.Context, file string) (hypervisor.Volume, error) {
	return h.GetVolume(ctx, hypervisor.Pool{Path: path.Dir(file)}, path.Base(file))
}

// fill copies a volume, or zeros if it has no path, into one that is job.bytes long. QEMU mirrors only between disks
// of equal size, so it copies an empty overlay of that size, which also keeps it from writing to the source.
func (s staging) fill(
	ctx context.Context, from, to domainxml.CopierSource, job mirrorJob, progress func(hypervisor.JobProgress),
) error {
	return s.withFile(ctx, "qcow2", job.bytes, func(overlay domainxml.CopierSource, _ golibvirt.StorageVol) error {
		if from.Path != "" {
			overlay.Base = &from
		}
		return s.h.copyByMirror(ctx, s.id, overlay, to, job, progress)
	})
}

// copyByMirror has a temporary domain mirror a temporary file. QEMU flushes the target before it calls a mirror ready,
// and nothing writes to the source, so the copy is then complete.
func (h *host) copyByMirror(
	ctx context.Context, id uuid.UUID, from, to domainxml.CopierSource, job mirrorJob,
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
	job.disks, job.to = disks, to.Path
	job.begin = func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		params := []golibvirt.TypedParam{bufferParam(job.bytes, 0)}
		return rpc.DomainBlockCopy(dom, domainxml.CopierDisk(0), target, params, mirrorFlags)
	}
	return h.runMirror(ctx, id, job, progress)
}

// mirrorJob is a job that writes the first disk of a copier into a volume.
type mirrorJob struct {
	disks    []domainxml.CopierSource
	to       string
	bytes    int64
	begin    func(*golibvirt.Libvirt, golibvirt.Domain) error
	mayWrite func() error // see hypervisor.VolumeCopy; it may be nil
	// skipsHoles says that the volume is a blank qcow2 file, in which a mirror would note each hole as zeros.
	skipsHoles bool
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
		if job.mayWrite != nil {
			if err := job.mayWrite(); err != nil {
				return err
			}
		}
		if isDone, err := h.pushData(ctx, rpc, dom, job, progress); isDone || err != nil {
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

// pushData takes the place of a job that skips holes, if the disk is large and the host is able to.
func (h *host) pushData(
	ctx context.Context, rpc *golibvirt.Libvirt, dom golibvirt.Domain, job mirrorJob,
	progress func(hypervisor.JobProgress),
) (isDone bool, err error) {
	if !job.skipsHoles || job.bytes < skipHolesFrom {
		return false, nil
	}
	disk := openDisk{dev: domainxml.CopierDisk(0), CopierSource: job.disks[0]}
	push, err := h.preparePush(ctx, dom, []backupCopy{{openDisk: disk, to: job.to}})
	if err != nil || !push.copies[0].skipsHoles {
		return false, err
	}
	if err := push.begin(rpc, ""); reply.HasCode(err, golibvirt.ErrOperationUnsupported) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return true, push.await(ctx, nil, progress)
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
