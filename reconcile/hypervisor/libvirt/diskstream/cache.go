package diskstream

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// FindUncached is FindData for Cache, and asks less often. It may miss a block that the guest discards meanwhile, which
// the export's own file then has already.
func (l *Layout) FindUncached(d Disk, progress func(int64)) error {
	return d.Extents(nbd.Allocation, 0, l.size, func(offset, length int64, flags uint32) {
		for n := offset / cluster; flags&nbd.ReadsAsZero == 0 && n*cluster < offset+length; n++ {
			l.data.add(n)
		}
		progress(offset + length)
	})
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
