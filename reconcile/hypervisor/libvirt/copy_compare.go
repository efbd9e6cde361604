package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// compress uses QEMU's monitor, because no job of libvirt compresses. The copier's disks only give it access.
func (c volumeCopy) compress(ctx context.Context, from domainxml.CopierSource) error {
	if err := c.h.endCopier(ctx, copierID(c.id)); err != nil {
		return err
	}
	disks := []domainxml.CopierSource{from, {Path: c.To.Path}}
	err := c.h.onBackupCopier(ctx, copierID(c.id), disks, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		monitor := copierMonitor(rpc, dom)
		poll := func() (bool, error) {
			done, total, complete, err := monitor.PollPacking()
			c.progress(hypervisor.SendProgress{Done: done, Total: total})
			return complete, err
		}
		err := monitor.BeginZstdFormat(c.To.Path, c.Bytes)
		if err == nil {
			err = pollJob(ctx, poll)
		} else if errors.Is(err, hypervisor.ErrAborted) {
			c.h.opts.Logger.Info("QEMU refuses zstd, so it compresses with zlib", "error", err)
			err = nil
		}
		if err == nil {
			err = monitor.OpenForPacking(from.Path, c.To.Path, c.BytesPerSecond)
		}
		if err == nil && c.Full {
			err = monitor.BeginPackingAll(c.Bytes, c.BytesPerSecond)
		} else if err == nil {
			err = monitor.BeginPacking()
		}
		if err == nil {
			err = pollJob(ctx, poll)
		}
		if err != nil {
			return err
		}
		return monitor.ClosePacked()
	})
	return c.h.explainMirror(ctx, c.To.Path, err)
}

var errNoQuorum = fmt.Errorf("%w: QEMU can't compare disks", hypervisor.ErrUnsupported)

// compare fails unless two disks are equal. Like SendVolume, it settles for samples if QEMU refuses to begin.
func (c volumeCopy) compare(ctx context.Context, disks []domainxml.CopierSource) error {
	err := c.h.onBackupCopier(ctx, copierID(c.id), disks, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		monitor := copierMonitor(rpc, dom)
		nodes, err := monitor.CopierNodes(len(disks))
		if _, answered := reply.From(err); answered && isRefusal(err) { // Samples would need the monitor too.
			c.progress(hypervisor.SendProgress{Uncompared: true})
			return nil
		}
		if err != nil {
			return err
		}
		if err := c.beginComparison(ctx, monitor, nodes[0], nodes[1]); isRefusal(err) {
			return fmt.Errorf("%w: %v", errNoQuorum, err)
		} else if err != nil {
			return err
		}
		return pollJob(ctx, func() (bool, error) {
			done, total, equal, err := monitor.PollComparison()
			c.progress(hypervisor.SendProgress{Comparing: true, Done: done, Total: total})
			return equal, err
		})
	})
	if !errors.Is(err, errNoQuorum) {
		return err
	}
	c.h.opts.Logger.Info("only samples of a copy are compared", "file", c.To.Path, "error", err)
	return c.compareSamples(ctx, disks)
}

// beginComparison starts to compare two nodes. A compressed increment is compared only where it or its source has
// clusters. A full copy may have them everywhere, most of them zeros, which a mirror passes faster.
func (c volumeCopy) beginComparison(ctx context.Context, monitor storagexml.Monitor, original, copied string) error {
	if len(c.Below) > 0 || c.Onto.Length > 0 {
		return monitor.CompareChain(original, copied, c.Bytes, cmp.Or(c.Onto, hypervisor.Range{Length: c.Bytes}))
	}
	if !c.Compress || c.Full {
		return monitor.CompareNodes(original, copied, c.Bytes, c.BytesPerSecond)
	}
	return monitor.CompareLayers(original, copied, c.Bytes, c.BytesPerSecond, func(poll func() (bool, error)) error {
		return pollJob(ctx, poll)
	})
}

// compareSamples compares the checksums of pieces of two disks.
func (c volumeCopy) compareSamples(ctx context.Context, disks []domainxml.CopierSource) error {
	const sample = 1 << 20
	blocks := sampleBlocks((c.Bytes + sample - 1) / sample)
	return c.h.withHashers(ctx, c.id, disks, frames{sample}, func(_ golibvirt.Domain, hash []hasher) error {
		for i, block := range blocks {
			at := hypervisor.HeadBytes + block*sample
			original, err := hash[0](at, sample)
			if err != nil {
				return err
			}
			if copied, err := hash[1](at, sample); err != nil {
				return err
			} else if copied != original {
				return fmt.Errorf("%w: the copy differs in the MiB at byte %d", hypervisor.ErrAborted, at)
			}
			c.progress(hypervisor.SendProgress{
				Comparing: true, Sampling: true, Done: int64(i+1) * sample, Total: int64(len(blocks)) * sample,
			})
		}
		return nil
	})
}
