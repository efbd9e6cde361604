package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// rowOf is one element of a snapshot: the head, one value of a table, or the end.
type rowOf[V any] struct {
	Table string `json:"t"`
	Key   string `json:"k,omitempty"`
	Value V      `json:"v"`
}

// row is a row that is not decoded yet.
type row struct {
	table      string
	key, value []byte
}

type rowWriter struct {
	w    io.Writer
	data bytes.Buffer
}

func (w *rowWriter) write(table, key string, v any) error {
	w.data.Reset()
	w.data.Write(make([]byte, rowLength))
	if err := encoder.MarshalToBuffer(rowOf[any]{Table: table, Key: key, Value: v}, &w.data); err != nil {
		return err
	}
	binary.BigEndian.PutUint32(w.data.Bytes(), uint32(w.data.Len()-rowLength))
	_, err := w.data.WriteTo(w.w)
	return err
}

// rowReader reads large pieces, and cuts them into rows. Hashing and copying row by row takes longer.
type rowReader struct {
	r     io.Reader
	sum   hash.Hash // of all rows before the end, once that was read
	piece []byte    // begins with rows that were returned and are not hashed yet
	next  int       // where the next row begins in piece
	table string    // of the last row
}

const (
	rowLength = 4 // bytes before each row
	rowPiece  = 128 << 10
)

// read returns the next row, which is valid until the next call.
func (r *rowReader) read() (row, error) {
	if err := r.need(rowLength); err != nil {
		return row{}, err
	}
	n := binary.BigEndian.Uint32(r.piece[r.next:])
	if n > maxRow {
		return row{}, fmt.Errorf("a row of %d bytes: %w", n, ErrCorrupt)
	}
	size := rowLength + int(n)
	if err := r.need(size); err != nil {
		return row{}, err
	}
	next, err := decodeRow(r.piece[r.next+rowLength:r.next+size], r.table)
	if next.table == tableEnd {
		r.hashRead()
	}
	r.next, r.table = r.next+size, next.table
	return next, err
}

// need makes the piece hold n bytes from the next row on.
func (r *rowReader) need(n int) error {
	if len(r.piece)-r.next >= n {
		return nil
	}
	r.dropRead()
	have := len(r.piece)
	r.piece = slices.Grow(r.piece, max(n, rowPiece)-have)
	more, err := io.ReadAtLeast(r.r, r.piece[have:cap(r.piece)], n-have)
	r.piece = r.piece[:have+more]
	if err != nil {
		return fmt.Errorf("cut off: %w: %v", ErrCorrupt, err)
	}
	return nil
}

// dropRead hashes the rows that were returned, and removes them from the piece.
func (r *rowReader) dropRead() {
	r.hashRead()
	r.piece, r.next = r.piece[:copy(r.piece, r.piece[r.next:])], 0
}

func (r *rowReader) hashRead() { _, _ = r.sum.Write(r.piece[:r.next]) }

// decodeRow splits a row into its parts. Nearly all rows are a map of a key, a table and a value, in this order. Those
// are parsed by hand, because the library would scan the value twice and copy it. likely is the probable table.
func decodeRow(data []byte, likely string) (row, error) {
	key, rest := cutText(data, "\xa3\x61k")
	table, rest := cutText(rest, "\x61t")
	if value, ok := bytes.CutPrefix(rest, []byte("\x61v")); ok {
		if likely != string(table) {
			likely = string(table)
		}
		return row{likely, key, value}, nil
	}
	var next rowOf[cbor.RawMessage]
	err := decode(data, &next)
	return row{next.Table, []byte(next.Key), next.Value}, err
}
