package libvirt

import (
	"context"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// filesPerBatch limits the files of a backup that one copier opens. QEMU nests its description of a disk once for each
// backing file, and libvirt 10.8 and later can't parse that beyond 24 files.
const filesPerBatch = 16

// mergeInBatches copies the oldest files of a long chain into the target, and then commits the others into it, batch by
// batch. A commit writes only what its files hold. After each batch, the target is compared with that batch laid over
// it, so every write is checked before a later one hides it.
func (c volumeCopy) mergeInBatches(ctx context.Context, to domainxml.CopierSource, bytes int64) error {
	// A security policy may forbid commits. An empty one finds that out before hours are spent on the full copy.
	if err := c.commit(ctx, to, bytes); err != nil {
		return err
	}
	files := c.oldestFirst()
	if err := c.mirror(ctx, layered(files[:filesPerBatch], nil), to, bytes); err != nil {
		return err
	}
	return c.layOver(ctx, files[filesPerBatch:], to, bytes)
}

func (c volumeCopy) oldestFirst() []string {
	files := append([]string{c.From.Path}, c.Below...)
	slices.Reverse(files)
	return files
}

// layOver commits files into the target, batch by batch.
func (c volumeCopy) layOver(ctx context.Context, files []string, to domainxml.CopierSource, bytes int64) error {
	for batch := range slices.Chunk(files, filesPerBatch) {
		from := layered(batch, &to)
		if err := c.commit(ctx, from, bytes); err != nil {
			return err
		}
		if err := c.check(ctx, from, to); err != nil {
			return err
		}
	}
	return nil
}

// layered returns a disk of qcow2 files, which are the oldest first, over a base that may be nil.
func layered(files []string, base *domainxml.CopierSource) domainxml.CopierSource {
	for _, file := range files {
		base = &domainxml.CopierSource{Path: file, Format: "qcow2", Base: base, ReadOnly: true}
	}
	return *base
}

// commit writes all layers of a disk into its lowest, the target. QEMU commits an empty overlay, which keeps it from
// writing to the other files. Such a job is a mirror, which is flushed when it is ready.
func (c volumeCopy) commit(ctx context.Context, from domainxml.CopierSource, bytes int64) error {
	begin := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainBlockCommit(dom, domainxml.CopierDisk(0), nil, nil, 0, golibvirt.DomainBlockCommitActive)
	}
	return c.h.withStaging(ctx, copierID(c.id), func(s staging) error {
		return s.withFile(ctx, "qcow2", bytes, func(overlay domainxml.CopierSource, _ golibvirt.StorageVol) error {
			overlay.Base, overlay.Sparse = &from, true
			job := mirrorJob{disks: []domainxml.CopierSource{overlay}, to: c.To.Path, bytes: bytes, begin: begin, mayWrite: c.MayWrite}
			return c.h.runMirror(ctx, s.id, job, c.reportJob)
		})
	})
}

func (c volumeCopy) reportJob(now hypervisor.JobProgress) {
	c.progress(hypervisor.SendProgress{Done: now.BytesDone, Total: now.BytesTotal})
}
