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

// row is a row whose value is not decoded yet.
type row = rowOf[cbor.RawMessage]

type rowWriter struct {
	w       io.Writer
	encoder valueEncoder
	data    []byte
}

func (w *rowWriter) write(table, key string, v any) (err error) {
	const length = 4 // bytes before the row
	w.data = append(w.data[:0], make([]byte, length)...)
	if w.data, err = w.encoder.append(w.data, rowOf[any]{Table: table, Key: key, Value: v}); err != nil {
		return err
	}
	binary.BigEndian.PutUint32(w.data, uint32(len(w.data)-length))
	_, err = w.w.Write(w.data)
	return err
}

type rowReader struct {
	r      io.Reader
	sum    hash.Hash // of all rows but the end
	length [4]byte
	data   []byte
}

// read returns the next row, whose value is valid until the next call.
func (r *rowReader) read() (row, error) {
	if _, err := io.ReadFull(r.r, r.length[:]); err != nil {
		return row{}, fmt.Errorf("cut off: %w: %v", ErrCorrupt, err)
	}
	n := binary.BigEndian.Uint32(r.length[:])
	if n > maxRow {
		return row{}, fmt.Errorf("a row of %d bytes: %w", n, ErrCorrupt)
	}
	r.data = slices.Grow(r.data[:0], int(n))[:n]
	if _, err := io.ReadFull(r.r, r.data); err != nil {
		return row{}, fmt.Errorf("cut off: %w: %v", ErrCorrupt, err)
	}
	next, err := decodeRow(r.data)
	if next.Table != tableEnd {
		_, _ = r.sum.Write(r.length[:])
		_, _ = r.sum.Write(r.data)
	}
	return next, err
}

// decodeRow splits a row into its parts. Nearly all rows are a map of a key, a table and a value, in this order. Those
// are parsed by hand, because the library would scan the value twice and copy it.
func decodeRow(data []byte) (row, error) {
	key, rest := cutText(data, "\xa3\x61k")
	table, rest := cutText(rest, "\x61t")
	if value, ok := bytes.CutPrefix(rest, []byte("\x61v")); ok {
		return row{Table: string(table), Key: string(key), Value: value}, nil
	}
	var next row
	err := decode(data, &next)
	return next, err
}
