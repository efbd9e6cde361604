// Package diskstream turns a disk that QEMU serves into a qcow2 file, as a stream.
//
// The file's tables precede its data, so that neither writer nor reader has to seek. A [Layout] therefore first learns
// which clusters the file needs, and [Layout.Write] then fetches those.
package diskstream

import (
	"io"
	"math/bits"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

const (
	clusterBits = 16
	cluster     = hypervisor.ClusterBytes
	// perTable is the number of clusters that one L2 table maps, and tableSpan their bytes.
	perTable  = cluster / 8
	tableSpan = perTable * cluster
	// A chunk is the most that one request reads.
	perChunk = 16
	chunk    = perChunk * cluster
	// inFlight is the number of requests that are under way at once.
	inFlight = 16
)

// Disk is an export whose content doesn't change. An *nbd.Client is one.
type Disk interface {
	io.ReaderAt
	Extents(context string, offset, length int64, visit func(offset, length int64, flags uint32)) error
	Cache(offset, length int64) error
}

// Layout says which clusters of a disk go into its file. It takes 2 MiB of memory for each TiB that has data, and as
// much for each that has changes.
type Layout struct {
	size    int64
	data    clusterSet
	changed clusterSet // nil in a full copy; those that aren't data are stored as zeros
	known   int64      // the clusters before this one are limited to changed
}

// NewLayout returns the layout of a full copy in which no data has been found yet.
func NewLayout(size int64) *Layout {
	return &Layout{size: size, data: make(clusterSet, divideUp(size, tableSpan))}
}

// LimitToChanges limits the copy to what an exported bitmap shows, from where the last call has ended up to the byte
// end. It must precede FindData.
func (l *Layout) LimitToChanges(d Disk, bitmap string, end int64) error {
	if l.changed == nil {
		l.changed = make(clusterSet, len(l.data))
	}
	begin := l.known * cluster
	l.known = divideUp(end, cluster)
	return d.Extents(nbd.Bitmap(bitmap), begin, max(0, end-begin), func(offset, length int64, flags uint32) {
		for n := offset / cluster; flags&nbd.Dirty != 0 && n*cluster < offset+length; n++ {
			l.changed.add(n)
		}
	})
}

// Known returns the offset up to which LimitToChanges has limited the copy.
func (l *Layout) Known() int64 { return min(l.size, l.known*cluster) }

// IsEmpty reports whether the file neither has nor zeroes any cluster.
func (l *Layout) IsEmpty() bool { s := l.arrange(); return s.end == s.tables }

// Cut returns the layout of a range of the disk, and the end of that. The range begins at the offset begin, reaches at
// least to least, and has about stride bytes of data. It must follow FindData.
func (l *Layout) Cut(begin, least, stride int64) (part *Layout, end int64) {
	part = NewLayout(l.size)
	part.known = l.known
	if l.changed != nil {
		part.changed = make(clusterSet, len(l.data))
	}
	for n := begin / cluster; n*cluster < l.size; n++ {
		if table := n / perTable; l.data[table] == nil && (l.changed == nil || l.changed[table] == nil) {
			n = (table+1)*perTable - 1
			continue
		}
		if l.data.has(n) {
			if stride < cluster && n*cluster >= least {
				return part, n * cluster
			}
			stride -= cluster
			part.data.add(n)
		}
		if l.changed.has(n) {
			part.changed.add(n)
		}
	}
	return part, l.size
}

// FindData finds the clusters that may hold something else than zeros. It looks for zeros that QEMU doesn't know of
// if it may add room bytes to the export's own file. progress gets the offset that it has reached.
func (l *Layout) FindData(d Disk, room int64, progress func(int64)) error {
	zeros := sieve{disk: d, data: l.data, room: room}
	for table := range int64(len(l.data)) {
		begin, end := table*tableSpan, min(l.size, (table+1)*tableSpan)
		if end <= l.Known() && l.changed[table] == nil {
			continue
		}
		err := visitData(d, begin, end, func(n int64) {
			if n >= l.known || l.changed.has(n) {
				l.data.add(n)
			}
		})
		if err == nil {
			err = zeros.sift(begin, end)
		}
		if err != nil {
			return err
		}
		if l.data.count(table) == 0 {
			l.data[table] = nil
		}
		progress(end)
	}
	return nil
}

// visitData visits the clusters of a range that aren't known to be zeros, some of them repeatedly.
//
// It believes in zeros only if QEMU reports them twice. QEMU asks the file with the overwritten blocks and then the
// guest's disk, so it can miss a block that the guest discards in between. That happens to a block only once.
func visitData(d Disk, begin, end int64, visit func(n int64)) error {
	hasZeros := false
	note := func(offset, length int64, flags uint32) {
		if flags&nbd.ReadsAsZero != 0 {
			hasZeros = true
			return
		}
		for n := offset / cluster; n*cluster < offset+length; n++ {
			visit(n)
		}
	}
	if err := d.Extents(nbd.Allocation, begin, end-begin, note); err != nil || !hasZeros {
		return err
	}
	return d.Extents(nbd.Allocation, begin, end-begin, note)
}

func divideUp(a, b int64) int64 { return (a + b - 1) / b }

// clusterSet has a bit for each cluster, table by table. A table without any is nil.
type clusterSet []*[perTable / 64]uint64

func (s clusterSet) has(n int64) bool {
	return s != nil && s[n/perTable] != nil && s[n/perTable][n%perTable/64]&(1<<(n%64)) != 0
}

func (s clusterSet) add(n int64) {
	if s[n/perTable] == nil {
		s[n/perTable] = new([perTable / 64]uint64)
	}
	s[n/perTable][n%perTable/64] |= 1 << (n % 64)
}

func (s clusterSet) remove(n int64) { s[n/perTable][n%perTable/64] &^= 1 << (n % 64) }

func (s clusterSet) count(table int64) (n int64) {
	if s != nil && s[table] != nil {
		for _, word := range s[table] {
			n += int64(bits.OnesCount64(word))
		}
	}
	return n
}

// run returns how many clusters from n on are in the set, up to the end of n's chunk.
func (s clusterSet) run(n int64) (length int64) {
	for n%perChunk+length < perChunk && s.has(n+length) {
		length++
	}
	return length
}
