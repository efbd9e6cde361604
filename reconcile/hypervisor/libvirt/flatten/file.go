package flatten

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/internal/qcow2"
)

const sector = 512

type runKind uint8

const (
	l1Entries runKind = iota
	l2Table
	plainClusters
	compressedCluster
)

// run is a range of a file that is still to be read.
type run struct {
	at     int64
	offset int64 // in the disk, of the first byte that it holds or maps
	length int32
	kind   runKind
}

// queue is a heap of lists of runs. Each list is in the order of the file, and none is empty.
type queue [][]run

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i][0].at < q[j][0].at }
func (q queue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(list any)     { *q = append(*q, list.([]run)) }

func (q *queue) Pop() any {
	*q = slices.Delete(*q, len(*q)-1, len(*q))
	return nil
}

func (q *queue) add(runs []run) {
	if len(runs) > 0 {
		slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.at, b.at) })
		heap.Push(q, runs)
	}
}

// next removes the first run.
func (q *queue) next() run {
	first, rest := (*q)[0][0], (*q)[0][1:]
	if len(rest) == 0 {
		heap.Pop(q)
		return first
	}
	if len(rest)&(len(rest)-1) == 0 { // A straggler must not keep the memory of its whole list.
		rest = slices.Clone(rest)
	}
	(*q)[0] = rest
	heap.Fix(q, 0)
	return first
}

// file reads one qcow2 file.
type file struct {
	disk          *Disk
	size, cluster int64
	clusterBits   uint32
	zstd          *zstd.Decoder // nil if clusters are deflated
	unpacked      []byte

	ahead   queue
	later   []run // for the next sweep
	waiting int   // the runs of data in both
}

func (f *file) close() {
	if f.zstd != nil {
		f.zstd.Close()
	}
}

// sweep reads the runs in the order of the file. It leaves to the next sweep what has gone by when its table is read,
// and the tables for whose runs there is no memory.
func (f *file) sweep(r io.Reader) error {
	w := &window{r: r}
	if f.cluster == 0 {
		if err := f.readHeader(w); err != nil {
			return err
		}
	}
	f.ahead.add(f.later)
	for f.later = nil; len(f.ahead) > 0; {
		next := f.ahead.next()
		if w.hasPassed(next.at) || next.kind == l2Table && f.waiting >= f.disk.maxRuns {
			f.later = append(f.later, next)
		} else if err := f.readRun(w, next); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) readHeader(w *window) error {
	head, err := w.read(0, qcow2.HeaderBytes)
	if err != nil {
		return err
	}
	h, err := qcow2.Parse(head)
	f.clusterBits, f.size = h.ClusterBits, int64(h.Size)
	switch {
	case err != nil || !h.HasKnownVersion() || !h.HasValidClusterSize():
		return fmt.Errorf("%w: it has no valid header", ErrFormat)
	case h.BackingOffset != 0 || h.Encryption != 0 || h.Features&^(qcow2.Dirty|qcow2.CompressionType) != 0:
		return fmt.Errorf("%w: it has a backing file, encryption, or the features %#x", ErrFormat, h.Features)
	case f.size <= 0 || f.size > f.disk.size:
		return fmt.Errorf("%w: its %d bytes don't fit a disk of %d", ErrFormat, f.size, f.disk.size)
	}
	f.cluster = 1 << f.clusterBits
	l1, entries := int64(h.L1Offset), (f.size-1)/f.tableSpan()+1
	if entries > int64(min(h.L1Entries, qcow2.MaxL1Entries)) || l1 <= 0 || l1 > qcow2.OffsetMask || l1%f.cluster != 0 {
		return fmt.Errorf("%w: it has no valid L1 table", ErrFormat)
	}
	for n := int64(0); n < entries; n += f.cluster / 8 {
		f.later = append(f.later, run{l1 + 8*n, n * f.tableSpan(), int32(min(8*(entries-n), f.cluster)), l1Entries})
	}
	f.disk.refine(f.cluster)
	f.unpacked = make([]byte, f.cluster)
	if h.Features&qcow2.CompressionType != 0 {
		f.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(4*MaxWrite))
	}
	return err
}

// tableSpan returns how many bytes of the disk an L2 table maps.
func (f *file) tableSpan() int64 { return f.cluster / 8 * f.cluster }

func (f *file) readRun(w *window, r run) error {
	p, err := w.read(r.at, int(r.length))
	switch {
	case err != nil:
		return err
	case r.kind != compressedCluster && r.at%f.cluster != 0:
		return fmt.Errorf("%w: no cluster begins at %d", ErrFormat, r.at)
	case w.hasEndedAt(r.at+int64(r.length-1)/f.cluster*f.cluster) && r.kind != compressedCluster:
		return fmt.Errorf("%w: it ends before the clusters at %d", ErrFormat, r.at)
	case r.kind == l1Entries:
		f.ahead.add(f.parseL1(p, r.offset))
		return nil
	case r.kind == l2Table:
		runs := f.parseL2(p, r.offset)
		f.waiting += len(runs)
		f.ahead.add(runs)
		return nil
	case r.kind == compressedCluster:
		if p, err = f.unpack(p); err != nil {
			return fmt.Errorf("%w: the compressed cluster at %d: %v", ErrFormat, r.at, err)
		}
	}
	f.waiting--
	if inside := f.size - r.offset; inside < int64(len(p)) { // A larger disk gets zeros for the rest of the cluster.
		p = slices.Concat(p[:inside], zeros[:min(int64(len(p)), f.disk.size-r.offset)-inside])
	}
	return f.disk.put(p, r.offset)
}

func (f *file) parseL1(entries []byte, offset int64) (tables []run) {
	for ; len(entries) > 0; entries, offset = entries[8:], offset+f.tableSpan() {
		if at := int64(binary.BigEndian.Uint64(entries) & qcow2.OffsetMask); at != 0 {
			tables = append(tables, run{at, offset, int32(f.cluster), l2Table})
		}
	}
	return tables
}

// parseL2 returns the data that a table maps, and tells the disk of its zeros.
func (f *file) parseL2(entries []byte, offset int64) (runs []run) {
	for ; len(entries) > 0 && offset < f.size; entries, offset = entries[8:], offset+f.cluster {
		entry := int64(binary.BigEndian.Uint64(entries))
		switch at, last := entry&qcow2.OffsetMask, len(runs)-1; {
		case entry&qcow2.Compressed != 0:
			offsetBits := 70 - f.clusterBits
			at, sectors := entry&(1<<offsetBits-1), entry&(qcow2.Compressed-1)>>offsetBits+1
			runs = append(runs, run{at, offset, int32(sectors*sector - at%sector), compressedCluster})
		case entry&qcow2.ReadsAsZero != 0:
			f.disk.putZeros(offset, f.cluster)
		case at == 0:
		case last >= 0 && runs[last].continuesAt(at, offset):
			runs[last].length += int32(f.cluster)
		default:
			runs = append(runs, run{at, offset, int32(f.cluster), plainClusters})
		}
	}
	return runs
}

// continuesAt reports whether a plain cluster can be added to the run.
func (r run) continuesAt(at, offset int64) bool {
	length := int64(r.length)
	return r.kind == plainClusters && at == r.at+length && offset == r.offset+length && offset%MaxWrite != 0
}

// unpack decompresses one cluster. Its last sector may end with the beginning of another.
func (f *file) unpack(packed []byte) (_ []byte, err error) {
	var r io.Reader = f.zstd
	if f.zstd == nil {
		r = flate.NewReader(bytes.NewReader(packed))
	} else if err = f.zstd.Reset(bytes.NewReader(packed)); err != nil {
		return nil, err
	}
	_, err = io.ReadFull(r, f.unpacked)
	return f.unpacked, err
}
