package diskstream

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// FindUncached is FindData for Cache, and asks less often. It may miss a block that the guest discards meanwhile, which
// the export's own file then has already.
//
// It searches a stride until that has its bytes of data, and then reduces the stride to what it has found.
func (l *Layout) FindUncached(d Disk, stride *hypervisor.CopiedStride, progress func(int64)) (err error) {
	const window, piece = 1 << 30, hypervisor.PieceBytes
	end, left := min(l.size, stride.End()), stride.Data
	for at := stride.Offset; at < end && err == nil; at += window {
		err = d.Extents(nbd.Allocation, at, min(window, end-at), func(offset, length int64, flags uint32) {
			for n := offset / cluster; flags&nbd.ReadsAsZero == 0 && n*cluster < min(end, offset+length); n++ {
				if l.data.has(n) {
					continue
				}
				if l.data.add(n); left <= cluster {
					end = min(end, divideUp((n+1)*cluster, piece)*piece)
				}
				left -= cluster
			}
			progress(offset + length)
		})
	}
	stride.Length, stride.Data = end-stride.Offset, l.DataBytes()
	return err
}

// LastData returns the offset of the last cluster with data, or 0 if there is none.
func (l *Layout) LastData() int64 {
	for table, clusters := range slices.Backward(l.data) {
		for n := int64(table+1)*perTable - 1; clusters != nil && n >= int64(table)*perTable; n-- {
			if l.data.has(n) {
				return n * cluster
			}
		}
	}
	return 0
}

// Cache has QEMU copy the data of a layout into the export's own file, so that none of it leaves the host. It must
// follow FindUncached. next gets the bytes that were asked for so far, and may hold the next request up or fail.
func (l *Layout) Cache(d Disk, next func(done int64) error) (err error) {
	requests, failed := errgroup.WithContext(context.Background())
	requests.SetLimit(inFlight)
	var done int64
	for table, clusters := range l.data {
		end := int64(table+1) * perTable
		for n := end - perTable; clusters != nil && n < end && err == nil && failed.Err() == nil; {
			run := l.data.run(n)
			if offset := n * cluster; run > 0 {
				requests.Go(func() error { return d.Cache(offset, min(run*cluster, l.size-offset)) })
				done += run * cluster
				err = next(done)
			}
			n += max(run, 1)
		}
	}
	if failure := requests.Wait(); failure != nil {
		return failure
	}
	return err
}
