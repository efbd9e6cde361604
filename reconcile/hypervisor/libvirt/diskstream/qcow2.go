package diskstream

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The file is qcow2 of version 3; see docs/interop/qcow2 in QEMU. It has the header, the L1 table, the refcount table
// and its blocks, and then each L2 table followed by its data.

// perBlock is the number of reference counts in a block. Each has 16 bits.
const perBlock = cluster / 2

var be = binary.BigEndian

// sections says at which clusters the parts of a file begin. The L1 table follows the header.
type sections struct{ refcounts, blocks, tables, end int64 }

// clustersOf returns the clusters that an L2 table and its data take in the file.
func (l *Layout) clustersOf(table int64) int64 {
	if n := l.data.count(table); n > 0 || l.changed.count(table) > 0 {
		return 1 + n
	}
	return 0
}

func (l *Layout) arrange() sections {
	var body int64
	for table := range int64(len(l.data)) {
		body += l.clustersOf(table)
	}
	s := sections{refcounts: 1 + divideUp(int64(len(l.data)), perTable)}
	for blocks := int64(1); ; blocks = divideUp(s.end, perBlock) { // The blocks count themselves too.
		s.blocks = s.refcounts + divideUp(blocks, perTable)
		s.tables = s.blocks + blocks
		s.end = s.tables + body
		if s.end <= blocks*perBlock {
			return s
		}
	}
}

// Length returns the bytes of the file.
func (l *Layout) Length() int64 { return l.arrange().end * cluster }

// Write writes the file. summed, unless it is nil, gets the checksum of each cluster that the file has or zeroes. After
// an error, reads of the disk may still be under way.
func (l *Layout) Write(w io.Writer, disk io.ReaderAt, summed func(int64, hypervisor.ClusterSum)) error {
	s := l.arrange()
	if err := l.writeHead(w, s); err != nil {
		return err
	}
	reads := readAhead{disk: disk, size: l.size, w: w, summed: summed}
	encoded, at := make([]byte, cluster), s.tables
	for table := range int64(len(l.data)) {
		if l.clustersOf(table) == 0 {
			continue
		}
		l.encodeTable(encoded, table, at)
		at += l.clustersOf(table)
		if _, err := w.Write(encoded); err != nil {
			return err
		}
		if err := reads.copyRange(l.data, table*perTable, (table+1)*perTable); err != nil {
			return err
		}
		for n := table * perTable; summed != nil && n < (table+1)*perTable; n++ {
			if l.changed.has(n) && !l.data.has(n) {
				summed(n, hypervisor.ClusterSum{})
			}
		}
	}
	return nil
}

// encodeTable fills p with the L2 table that lies at the cluster at of the file.
func (l *Layout) encodeTable(p []byte, table, at int64) {
	clear(p)
	for i := range int64(perTable) {
		if n := table*perTable + i; l.data.has(n) {
			at++
			be.PutUint64(p[8*i:], qcow2.UsedOnce|uint64(at*cluster))
		} else if l.changed.has(n) {
			be.PutUint64(p[8*i:], qcow2.ReadsAsZero)
		}
	}
}

// writeHead writes all that precedes the first L2 table.
func (l *Layout) writeHead(w io.Writer, s sections) error {
	head := make([]byte, s.blocks*cluster)
	h := qcow2.New(clusterBits, uint64(l.size))
	h.L1Offset, h.L1Entries = cluster, uint32(len(l.data))
	h.RefcountOffset, h.RefcountClusters = uint64(s.refcounts*cluster), uint32(s.blocks-s.refcounts)
	copy(head, h.Encode())
	at := s.tables
	for table := range int64(len(l.data)) {
		if n := l.clustersOf(table); n > 0 {
			be.PutUint64(head[cluster+8*table:], qcow2.UsedOnce|uint64(at*cluster))
			at += n
		}
	}
	for n := range s.tables - s.blocks {
		be.PutUint64(head[s.refcounts*cluster+8*n:], uint64((s.blocks+n)*cluster))
	}
	_, err := w.Write(head)
	block := bytes.Repeat([]byte{0, 1}, perBlock)
	for left := s.end; left > 0 && err == nil; left -= perBlock {
		clear(block[2*min(left, perBlock):])
		_, err = w.Write(block)
	}
	return err
}
