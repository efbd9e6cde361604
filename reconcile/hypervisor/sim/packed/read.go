package packed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"
	"time"
)

// Reader reads the values of a stream. It reads nothing beyond the frame that it is asked for, so the frames of
// several streams may take turns in one input.
type Reader[T any] struct {
	in     *io.SectionReader
	fields []string
	decode decoder // nil until the fields are read
}

// NewReader returns a reader of the stream that begins at the position of in.
func NewReader[T any](in *io.SectionReader) *Reader[T] { return &Reader[T]{in: in} }

// Read decodes the next value into v, which must be zero. The caller must know when the stream ends.
func (r *Reader[T]) Read(v *T) error {
	read, err := r.Skip()
	if err != nil {
		return err
	}
	return read(v)
}

// Skip passes over the next value, and returns a function that reads it later. Several goroutines may call such
// functions at once, and each any number of times.
func (r *Reader[T]) Skip() (read func(*T) error, err error) {
	if r.decode == nil {
		at, err := r.skipFrame()
		if err == nil {
			err = r.readFrame(at, newDecoder(reflect.TypeOf(r.fields), "", nil), &r.fields)
		}
		if err != nil {
			return nil, err
		}
		r.decode = newDecoder(reflect.TypeFor[T](), "", r.fields)
	}
	at, err := r.skipFrame()
	return func(v *T) error { return r.readFrame(at, r.decode, v) }, err
}

// HasSameFields reports whether the stream was written from a type with exactly the fields of T. That is known after
// the first Read or Skip.
func (r *Reader[T]) HasSameFields() bool {
	var own []string
	newEncoder(reflect.TypeFor[T](), "", &own)
	return slices.Equal(own, r.fields)
}

// ErrUnknownField means that a value was written from a type with another field.
var ErrUnknownField = errors.New("unknown field")

var errDamaged = errors.New("a value is cut off or malformed")

// extent is where the sections of a frame are.
type extent struct{ start, values, blobs int64 }

func (r *Reader[T]) skipFrame() (extent, error) {
	var lengths [16]byte
	if _, err := io.ReadFull(r.in, lengths[:]); err != nil {
		return extent{}, err
	}
	start, _ := r.in.Seek(0, io.SeekCurrent) // Only a position before the start is an error.
	values, blobs := binary.BigEndian.Uint64(lengths[:]), binary.BigEndian.Uint64(lengths[8:])
	if left := uint64(r.in.Size() - start); values > left || blobs > left-values {
		return extent{}, io.ErrUnexpectedEOF
	}
	_, err := r.in.Seek(int64(values+blobs), io.SeekCurrent)
	return extent{start, int64(values), int64(blobs)}, err
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

func (r *Reader[T]) readFrame(at extent, decode decoder, into any) error {
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	data := slices.Grow((*buffer)[:0], int(at.values+at.blobs))[:at.values+at.blobs]
	*buffer = data
	if n, err := r.in.ReadAt(data, at.start); n < len(data) {
		return err
	}
	c := cursor{values: string(data[:at.values]), blobs: bytes.Clone(data[at.values:])}
	if decode(&c, reflect.ValueOf(into).Elem()); len(c.values)+len(c.blobs) > 0 {
		c.fail(errDamaged)
	}
	return c.err
}

// cursor is the unread part of a frame. After the first error it yields zeros, which end every loop.
type cursor struct {
	values string
	blobs  []byte
	err    error
}

func (c *cursor) fail(err error) {
	if c.err == nil {
		*c = cursor{err: err}
	}
}

func (c *cursor) cutUint() (n uint64) {
	for i := range min(len(c.values), binary.MaxVarintLen64) {
		b := c.values[i]
		if n |= uint64(b&0x7f) << (7 * i); b < 0x80 {
			c.values = c.values[i+1:]
			return n
		}
	}
	c.fail(errDamaged)
	return 0
}

func (c *cursor) cutInt() int64 {
	n := c.cutUint()
	return int64(n>>1) ^ -int64(n&1)
}

// cutLength returns the length of a text, slice or map. Each element takes a byte at least.
func (c *cursor) cutLength() int {
	n := c.cutUint()
	if n > uint64(len(c.values)) {
		c.fail(errDamaged)
		return 0
	}
	return int(n)
}

func (c *cursor) cutText() (text string) {
	n := c.cutLength()
	text, c.values = c.values[:n], c.values[n:]
	return text
}

func (c *cursor) cutBytes() (data []byte) {
	n := c.cutUint()
	if n > uint64(len(c.blobs)) {
		c.fail(errDamaged)
		return nil
	}
	data, c.blobs = c.blobs[:n:n], c.blobs[n:]
	return data
}

type decoder func(*cursor, reflect.Value)

// newDecoder returns the decoder of the type at a path, for a stream that lists these fields.
func newDecoder(t reflect.Type, path string, fields []string) decoder {
	switch kindOf(t) {
	case kindBool:
		return func(c *cursor, v reflect.Value) { v.SetBool(c.cutUint() != 0) }
	case kindInt:
		return func(c *cursor, v reflect.Value) { v.SetInt(c.cutInt()) }
	case kindUint:
		return func(c *cursor, v reflect.Value) { v.SetUint(c.cutUint()) }
	case kindText:
		return func(c *cursor, v reflect.Value) { v.SetString(c.cutText()) }
	case kindTime:
		return func(c *cursor, v reflect.Value) {
			*v.Addr().Interface().(*time.Time) = time.Unix(c.cutInt(), int64(c.cutUint())).UTC()
		}
	case kindBytes:
		return func(c *cursor, v reflect.Value) { v.SetBytes(c.cutBytes()) }
	case kindPointer:
		return newPointerDecoder(t, newDecoder(t.Elem(), path, fields))
	case kindSlice:
		return newSliceDecoder(newDecoder(t.Elem(), path, fields))
	case kindMap:
		return newMapDecoder(t, newDecoder(t.Elem(), path, fields))
	case kindStruct:
		return newStructDecoder(t, path, fields)
	}
	panic(fmt.Sprintf("packed: %s has the type %s", path, t))
}

func newPointerDecoder(t reflect.Type, decode decoder) decoder {
	return func(c *cursor, v reflect.Value) {
		if c.cutUint() != 0 {
			v.Set(reflect.New(t.Elem()))
			decode(c, v.Elem())
		}
	}
}

func newSliceDecoder(decode decoder) decoder {
	return func(c *cursor, v reflect.Value) {
		n := c.cutLength()
		v.Grow(n)
		v.SetLen(n)
		for i := 0; i < n && c.err == nil; i++ {
			decode(c, v.Index(i))
		}
	}
}

func newMapDecoder(t reflect.Type, decode decoder) decoder {
	return func(c *cursor, v reflect.Value) {
		key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		n := c.cutLength()
		v.Set(reflect.MakeMapWithSize(t, n))
		for i := 0; i < n && c.err == nil; i++ {
			key.SetString(c.cutText())
			value.SetZero()
			decode(c, value)
			v.SetMapIndex(key, value)
		}
	}
}

func newStructDecoder(t reflect.Type, path string, fields []string) decoder {
	type fieldDecoder struct {
		index  int
		decode decoder
	}
	byNumber := make([]fieldDecoder, len(fields)+1)
	for _, field := range fieldsOf(t, path) {
		if i := slices.Index(fields, field.name); i >= 0 {
			byNumber[i+1] = fieldDecoder{field.index, newDecoder(field.of, field.path, fields)}
		}
	}
	return func(c *cursor, v reflect.Value) {
		for number := c.cutUint(); number != 0; number = c.cutUint() {
			switch {
			case number >= uint64(len(byNumber)):
				c.fail(errDamaged)
			case byNumber[number].decode == nil:
				c.fail(fmt.Errorf("%w %q", ErrUnknownField, fields[number-1]))
			default:
				byNumber[number].decode(c, v.Field(byNumber[number].index))
			}
		}
	}
}
