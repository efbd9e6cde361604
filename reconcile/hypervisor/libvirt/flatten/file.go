package flatten

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

	// done counts the runs that were read, and skipped is how many of them precede the disk's bookmark. That count is
	// the same each time only until a run has been left to a later sweep.
	done, skipped int64
	isDisordered  bool
}

// source gives access to the bytes of a file.
type source interface {
	// read returns n bytes, which are valid until the next call. As in QEMU, zeros follow the file.
	read(at int64, n int) ([]byte, error)
	hasPassed(at int64) bool
	hasEndedAt(at int64) bool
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
	f.ahead.add(f.later)
	f.later = nil
	if skipper, ok := r.(hypervisor.Skipper); ok && f.done < f.skipped {
		if err := f.readRuns(&anywhere{r: skipper}, f.skipped); err != nil {
			return err
		}
		w.start = math.MaxInt64
		if len(f.ahead) > 0 {
			w.start = max(0, f.ahead[0][0].at-lookBehind)
		}
		if err := skipper.SkipTo(w.start); err != nil || len(f.ahead) == 0 {
			return err
		}
	}
	return f.readRuns(w, math.MaxInt64)
}

// readRuns reads the runs that lie ahead, until that many are done.
func (f *file) readRuns(from source, until int64) error {
	if f.cluster == 0 {
		tables, err := f.readHeader(from)
		if err != nil {
			return err
		}
		f.disk.refine(f.cluster)
		f.ahead.add(tables)
	}
	for len(f.ahead) > 0 && f.done < until {
		next := f.ahead.next()
		if from.hasPassed(next.at) || next.kind == l2Table && f.waiting >= f.disk.maxRuns {
			f.later, f.isDisordered = append(f.later, next), true
			continue
		}
		if err := f.readRun(from, next); err != nil {
			return err
		}
		f.done++
		if f.done > f.skipped {
			f.disk.sinceAt += int64(next.length)
		}
		if len(f.ahead) > 0 && !f.isDisordered {
			if err := f.disk.reach(hypervisor.Bookmark{Copy: f.disk.files, Runs: f.done}, f.disk.marks.Stride); err != nil {
				return err
			}
		}
	}
	return nil
}

// readHeader returns the runs of the L1 table.
func (f *file) readHeader(w source) (tables []run, _ error) {
	head, err := w.read(0, qcow2.HeaderBytes)
	if err != nil {
		return nil, err
	}
	h, err := qcow2.Parse(head)
	f.clusterBits, f.size = h.ClusterBits, int64(h.Size)
	switch {
	case err != nil || !h.HasKnownVersion() || !h.HasValidClusterSize():
		return nil, fmt.Errorf("%w: it has no valid header", ErrFormat)
	case h.BackingOffset != 0 || h.Encryption != 0 || h.Features&^(qcow2.Dirty|qcow2.CompressionType) != 0:
		return nil, fmt.Errorf("%w: it has a backing file, encryption, or the features %#x", ErrFormat, h.Features)
	case f.size <= 0 || f.size > f.disk.size:
		return nil, fmt.Errorf("%w: its %d bytes don't fit a disk of %d", ErrFormat, f.size, f.disk.size)
	}
	f.cluster = 1 << f.clusterBits
	l1, entries := int64(h.L1Offset), (f.size-1)/f.tableSpan()+1
	if entries > int64(min(h.L1Entries, qcow2.MaxL1Entries)) || l1 <= 0 || l1 > qcow2.OffsetMask || l1%f.cluster != 0 {
		return nil, fmt.Errorf("%w: it has no valid L1 table", ErrFormat)
	}
	for n := int64(0); n < entries; n += f.cluster / 8 {
		tables = append(tables, run{l1 + 8*n, n * f.tableSpan(), int32(min(8*(entries-n), f.cluster)), l1Entries})
	}
	f.unpacked = make([]byte, f.cluster)
	if h.Features&qcow2.CompressionType != 0 {
		f.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(4*MaxWrite))
	}
	return tables, err
}

// tableSpan returns how many bytes of the disk an L2 table maps.
func (f *file) tableSpan() int64 { return f.cluster / 8 * f.cluster }

func (f *file) readRun(w source, r run) error {
	if f.done < f.skipped && r.kind >= plainClusters {
		f.waiting--
		if r.kind == compressedCluster {
			r.length = int32(f.cluster)
		}
		f.disk.hide(r.offset, int64(r.length), true)
		return nil
	}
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
		switch r, isZeros := f.parseEntry(entries, offset); {
		case isZeros:
			f.disk.hide(offset, f.cluster, f.done < f.skipped)
		case r.length == 0:
		case r.kind == plainClusters && len(runs) > 0 && runs[len(runs)-1].continuesAt(r.at, offset):
			runs[len(runs)-1].length += r.length
		default:
			runs = append(runs, r)
		}
	}
	return runs
}

// parseEntry returns the data that an entry of an L2 table maps. That has no length if the file lacks the cluster.
func (f *file) parseEntry(p []byte, offset int64) (_ run, isZeros bool) {
	switch entry := int64(binary.BigEndian.Uint64(p)); {
	case entry&qcow2.Compressed != 0:
		offsetBits := 70 - f.clusterBits
		at, sectors := entry&(1<<offsetBits-1), entry&(qcow2.Compressed-1)>>offsetBits+1
		return run{at, offset, int32(sectors*sector - at%sector), compressedCluster}, false
	case entry&qcow2.ReadsAsZero != 0, entry&qcow2.OffsetMask == 0:
		return run{}, entry&qcow2.ReadsAsZero != 0
	default:
		return run{entry & qcow2.OffsetMask, offset, int32(f.cluster), plainClusters}, false
	}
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
