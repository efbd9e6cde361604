package qcow2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// The layout of the files that a Writer makes.
const (
	writerClusterBits = 16
	cluster           = 1 << writerClusterBits
	perTable          = cluster / 8 // entries in an L2 table
	perBlock          = cluster / 2 // reference counts in a block
)

// File is where a Writer puts its image. Parts that were never written must read as zeros.
type File interface {
	io.ReaderAt
	io.WriterAt
	Truncate(size int64) error
}

// Writer makes a qcow2 file without a backing file, from data that comes in any order. Only the L1 table is in memory,
// which takes 16 KiB for each TiB.
type Writer struct {
	file File
	size int64
	l1   []uint64
	end  int64 // of the clusters that are in use
}

// NewWriter begins a disk of that many bytes in an empty file.
func NewWriter(f File, size int64) (*Writer, error) {
	if size <= 0 || size > MaxL1Entries*perTable*cluster {
		return nil, fmt.Errorf("a qcow2 file can't hold a disk of %d bytes", size)
	}
	w := &Writer{file: f, size: size, l1: make([]uint64, divideUp(size, perTable*cluster))}
	w.allocate(1 + divideUp(int64(len(w.l1)), perTable)) // the header and the L1 table
	return w, nil
}

// Checkpoint is the state of a Writer.
type Checkpoint struct {
	L1  []uint64
	End int64
}

// Checkpoint returns the present state. It holds only once the file is flushed.
func (w *Writer) Checkpoint() Checkpoint { return Checkpoint{slices.Clone(w.l1), w.end} }

// Restore makes a new Writer go on with the file of another. It forgets the clusters that were added after c.
func (w *Writer) Restore(c Checkpoint) error {
	if len(c.L1) != len(w.l1) || c.End < w.end {
		return errors.New("the checkpoint is that of another disk")
	}
	w.l1, w.end = c.L1, c.End
	table := make([]byte, cluster)
	for _, entry := range w.l1 {
		at := int64(entry & OffsetMask)
		if at == 0 {
			continue
		}
		if _, err := w.file.ReadAt(table, at); err != nil {
			return err
		}
		for one := range slices.Chunk(table, 8) {
			if int64(binary.BigEndian.Uint64(one)&OffsetMask) >= w.end {
				clear(one)
			}
		}
		if _, err := w.file.WriteAt(table, at); err != nil {
			return err
		}
	}
	return w.file.Truncate(w.end)
}

func divideUp(a, b int64) int64 { return (a + b - 1) / b }

// allocate returns the offset of new clusters.
func (w *Writer) allocate(clusters int64) int64 {
	w.end += clusters * cluster
	return w.end - clusters*cluster
}

// WriteAt implements io.WriterAt for the disk's content.
func (w *Writer) WriteAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 || offset > w.size-int64(len(p)) {
		return 0, fmt.Errorf("%d bytes at %d are outside a disk of %d", len(p), offset, w.size)
	}
	for n < len(p) {
		at := offset + int64(n)
		place, err := w.locate(at / cluster)
		if err != nil {
			return n, err
		}
		written, err := w.file.WriteAt(p[n:min(len(p), n+int(cluster-at%cluster))], place+at%cluster)
		if n += written; err != nil {
			return n, err
		}
	}
	return n, nil
}

// locate returns where the n-th cluster of the disk is in the file, and gives it a place if it has none.
func (w *Writer) locate(n int64) (int64, error) {
	table := &w.l1[n/perTable]
	if *table == 0 {
		*table = UsedOnce | uint64(w.allocate(1))
		if err := w.file.Truncate(w.end); err != nil {
			return 0, err
		}
	}
	entry, at := make([]byte, 8), int64(*table&OffsetMask)+8*(n%perTable)
	if _, err := w.file.ReadAt(entry, at); err != nil {
		return 0, err
	}
	if place := int64(binary.BigEndian.Uint64(entry) & OffsetMask); place != 0 {
		return place, nil
	}
	place := w.allocate(1)
	_, err := w.file.WriteAt(binary.BigEndian.AppendUint64(nil, UsedOnce|uint64(place)), at)
	return place, err
}

// Finish writes the reference counts, the L1 table and the header. Until then the file is no image.
func (w *Writer) Finish() error {
	blocks := int64(1)
	for w.end/cluster+blocks+divideUp(blocks, perTable) > blocks*perBlock { // The blocks count themselves too.
		blocks++
	}
	first := w.allocate(blocks)
	h := New(writerClusterBits, uint64(divideUp(w.size, 512)*512)) // QEMU would cut a partial sector off.
	h.L1Offset, h.L1Entries, h.RefcountClusters = cluster, uint32(len(w.l1)), uint32(divideUp(blocks, perTable))
	h.RefcountOffset = uint64(w.allocate(int64(h.RefcountClusters)))
	var table []byte
	ones := bytes.Repeat([]byte{0, 1}, perBlock)
	for n := range blocks {
		table = binary.BigEndian.AppendUint64(table, uint64(first+n*cluster))
		if _, err := w.file.WriteAt(ones[:2*min(perBlock, w.end/cluster-n*perBlock)], first+n*cluster); err != nil {
			return err
		}
	}
	if _, err := w.file.WriteAt(table, int64(h.RefcountOffset)); err != nil {
		return err
	}
	head := make([]byte, cluster)
	copy(head, h.Encode())
	head, _ = binary.Append(head, binary.BigEndian, w.l1) // Its entries have a fixed size.
	if _, err := w.file.WriteAt(head, 0); err != nil {
		return err
	}
	return w.file.Truncate(w.end)
}
