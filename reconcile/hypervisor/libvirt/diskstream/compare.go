package diskstream

import (
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DataBytes returns the bytes of the clusters that FindData has found.
func (l *Layout) DataBytes() (bytes int64) {
	for table := range int64(len(l.data)) {
		bytes += l.data.count(table) * cluster
	}
	return bytes
}

// LimitToDifferences limits a range of a copy to the clusters that differ from an earlier content. It must follow
// FindData, and reads the data there. After an error, reads of the disk may still be under way.
func (l *Layout) LimitToDifferences(disk io.ReaderAt, earlier hypervisor.Comparison, begin, end int64) error {
	const sumBytes = hypervisor.ClusterSumBytes
	was, now := make([]byte, perTable*sumBytes), make([]hypervisor.ClusterSum, perTable)
	reads := readAhead{disk: disk, size: l.size, w: earlier.Read}
	reads.summed = func(n int64, sum hypervisor.ClusterSum) { now[n%perTable] = sum }
	if l.changed == nil {
		l.changed = make(clusterSet, len(l.data))
	}
	if earlier.Until > 0 {
		end = min(end, earlier.Until)
	}
	for first, last := divideUp(begin, cluster), int64(0); first < divideUp(end, cluster); first = last {
		last = min((first/perTable+1)*perTable, divideUp(end, cluster))
		if n, err := earlier.Sums.ReadAt(was[:(last-first)*sumBytes], first*sumBytes); int64(n) < (last-first)*sumBytes {
			return fmt.Errorf("the checksums of the backup before: %w", err)
		}
		clear(now)
		if err := reads.copyRange(l.data, first, last); err != nil {
			return err
		}
		for n := first; n < last; n++ {
			if n < l.known {
				if !l.changed.has(n) {
					continue
				}
				l.changed.remove(n)
			}
			sum := now[n%perTable]
			differs := sum != hypervisor.ClusterSum(was[(n-first)*sumBytes:])
			if differs {
				l.changed.add(n)
			}
			if l.data.has(n) && (!differs || sum == hypervisor.ClusterSum{}) {
				l.data.remove(n)
			}
		}
	}
	return nil
}
