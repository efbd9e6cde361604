package diskstream

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"

	"github.com/novaplan/novaplan/internal/qcow2"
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

// Write writes the file. After an error, reads of the disk may still be under way.
func (l *Layout) Write(w io.Writer, disk io.ReaderAt) error {
	s := l.arrange()
	if err := l.writeHead(w, s); err != nil {
		return err
	}
	type slot struct {
		data   []byte
		filled chan error
	}
	var queue []slot
	writeFirst := func() (first slot, err error) {
		first, queue = queue[0], queue[1:]
		if err = <-first.filled; err == nil {
			_, err = w.Write(first.data)
		}
		return first, err
	}
	for length, fill := range l.pieces(disk, s.tables) {
		var next slot
		var err error
		if len(queue) < inFlight {
			next = slot{make([]byte, chunk), make(chan error, 1)}
		} else if next, err = writeFirst(); err != nil {
			return err
		}
		next.data = next.data[:length]
		go func() { next.filled <- fill(next.data) }()
		queue = append(queue, next)
	}
	for len(queue) > 0 {
		if _, err := writeFirst(); err != nil {
			return err
		}
	}
	return nil
}

// pieces yields the L2 tables and the runs of data, which begin at the cluster at of the file. Each has a length and a
// function that fills a buffer with it.
func (l *Layout) pieces(disk io.ReaderAt, at int64) iter.Seq2[int64, func([]byte) error] {
	return func(yield func(int64, func([]byte) error) bool) {
		for table := range int64(len(l.data)) {
			own := at
			if at += l.clustersOf(table); at == own {
				continue
			}
			if !yield(cluster, func(p []byte) error { l.encodeTable(p, table, own); return nil }) {
				return
			}
			for n := table * perTable; n < (table+1)*perTable; n += max(1, l.data.run(n)) {
				offset, length := n*cluster, l.data.run(n)*cluster
				if length > 0 && !yield(length, func(p []byte) error {
					within := min(length, l.size-offset)
					clear(p[within:])
					_, err := disk.ReadAt(p[:within], offset)
					return err
				}) {
					return
				}
			}
		}
	}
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
