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

// LimitToDifferences makes a full copy an incremental one, of the clusters that differ from an earlier content. It must
// follow FindData, and reads all data. After an error, reads of the disk may still be under way.
func (l *Layout) LimitToDifferences(disk io.ReaderAt, earlier hypervisor.Comparison) error {
	const sumBytes = hypervisor.ClusterSumBytes
	was, now := make([]byte, perTable*sumBytes), make([]hypervisor.ClusterSum, perTable)
	reads := readAhead{disk: disk, size: l.size, w: earlier.Read}
	reads.summed = func(n int64, sum hypervisor.ClusterSum) { now[n%perTable] = sum }
	l.changed = make(clusterSet, len(l.data))
	for table := range int64(len(l.data)) {
		first := table * perTable
		clusters := min(perTable, divideUp(l.size, cluster)-first)
		if n, err := earlier.Sums.ReadAt(was[:clusters*sumBytes], first*sumBytes); int64(n) < clusters*sumBytes {
			return fmt.Errorf("the checksums of the backup before: %w", err)
		}
		clear(now)
		if err := reads.copyTable(l.data, table); err != nil {
			return err
		}
		l.data[table] = nil
		for i, sum := range now[:clusters] {
			if sum == hypervisor.ClusterSum(was[i*sumBytes:]) {
				continue
			}
			l.changed.add(first + int64(i))
			if sum != (hypervisor.ClusterSum{}) {
				l.data.add(first + int64(i))
			}
		}
	}
	return nil
}
