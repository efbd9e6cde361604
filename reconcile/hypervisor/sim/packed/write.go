package packed

import (
	"encoding/binary"
	"fmt"
	"io"
	"reflect"
	"time"
)

// Writer writes values of one type.
type Writer[T any] struct {
	out    io.Writer
	fields []string // nil once they are written
	encode encoder
	frame  frame
}

// NewWriter returns a writer of a new stream. It panics if T can't be stored.
func NewWriter[T any](out io.Writer) *Writer[T] {
	w := &Writer[T]{out: out, fields: []string{}}
	w.encode = newEncoder(reflect.TypeFor[T](), "", &w.fields)
	return w
}

// Write adds a value to the stream.
func (w *Writer[T]) Write(v *T) error {
	if w.fields != nil {
		newEncoder(reflect.TypeOf(w.fields), "", nil)(&w.frame, reflect.ValueOf(w.fields))
		w.fields = nil
		if err := w.frame.flush(w.out); err != nil {
			return err
		}
	}
	w.encode(&w.frame, reflect.ValueOf(v).Elem())
	return w.frame.flush(w.out)
}

// frame collects the sections of one frame.
type frame struct{ values, blobs []byte }

func (f *frame) addUint(n uint64) { f.values = binary.AppendUvarint(f.values, n) }
func (f *frame) addInt(n int64)   { f.values = binary.AppendVarint(f.values, n) }

func (f *frame) addBool(b bool) {
	if b {
		f.addUint(1)
	} else {
		f.addUint(0)
	}
}

func (f *frame) addText(s string) {
	f.addUint(uint64(len(s)))
	f.values = append(f.values, s...)
}

func (f *frame) flush(out io.Writer) error {
	lengths := binary.BigEndian.AppendUint64(nil, uint64(len(f.values)))
	lengths = binary.BigEndian.AppendUint64(lengths, uint64(len(f.blobs)))
	for _, section := range [][]byte{lengths, f.values, f.blobs} {
		if _, err := out.Write(section); err != nil {
			return err
		}
	}
	f.values, f.blobs = f.values[:0], f.blobs[:0]
	return nil
}

type encoder func(*frame, reflect.Value)

// newEncoder returns the encoder of the type at a path, and adds the fields that it contains to the list.
func newEncoder(t reflect.Type, path string, fields *[]string) encoder {
	switch kindOf(t) {
	case kindBool:
		return func(f *frame, v reflect.Value) { f.addBool(v.Bool()) }
	case kindInt:
		return func(f *frame, v reflect.Value) { f.addInt(v.Int()) }
	case kindUint:
		return func(f *frame, v reflect.Value) { f.addUint(v.Uint()) }
	case kindText:
		return func(f *frame, v reflect.Value) { f.addText(v.String()) }
	case kindTime:
		return encodeTime
	case kindBytes:
		return func(f *frame, v reflect.Value) {
			f.addUint(uint64(v.Len()))
			f.blobs = append(f.blobs, v.Bytes()...)
		}
	case kindPointer:
		return newPointerEncoder(newEncoder(t.Elem(), path, fields))
	case kindSlice:
		return newSliceEncoder(newEncoder(t.Elem(), path, fields))
	case kindMap:
		return newMapEncoder(newEncoder(t.Elem(), path, fields))
	case kindStruct:
		return newStructEncoder(t, path, fields)
	}
	panic(fmt.Sprintf("packed: %s has the type %s", path, t))
}

func encodeTime(f *frame, v reflect.Value) {
	at, _ := reflect.TypeAssert[time.Time](v)
	f.addInt(at.Unix())
	f.addUint(uint64(at.Nanosecond()))
}

func newPointerEncoder(encode encoder) encoder {
	return func(f *frame, v reflect.Value) {
		if f.addBool(!v.IsNil()); !v.IsNil() {
			encode(f, v.Elem())
		}
	}
}

func newSliceEncoder(encode encoder) encoder {
	return func(f *frame, v reflect.Value) {
		f.addUint(uint64(v.Len()))
		for i := range v.Len() {
			encode(f, v.Index(i))
		}
	}
}

func newMapEncoder(encode encoder) encoder {
	return func(f *frame, v reflect.Value) {
		f.addUint(uint64(v.Len()))
		for entry := v.MapRange(); entry.Next(); {
			f.addText(entry.Key().String())
			encode(f, entry.Value())
		}
	}
}

// newStructEncoder writes the number and value of each field that isn't zero, and then 0.
func newStructEncoder(t reflect.Type, path string, fields *[]string) encoder {
	type fieldEncoder struct {
		index  int
		number uint64
		encode encoder
	}
	var encoders []fieldEncoder
	for _, field := range fieldsOf(t, path) {
		*fields = append(*fields, field.name)
		number := uint64(len(*fields))
		encoders = append(encoders, fieldEncoder{field.index, number, newEncoder(field.of, field.path, fields)})
	}
	return func(f *frame, v reflect.Value) {
		for _, e := range encoders {
			if field := v.Field(e.index); !field.IsZero() {
				f.addUint(e.number)
				e.encode(f, field)
			}
		}
		f.addUint(0)
	}
}
