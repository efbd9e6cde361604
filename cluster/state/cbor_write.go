package state

import (
	"encoding"
	"encoding/binary"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// Rows, commands and blocks are mostly structs of texts and numbers, most of them empty. The writers of this file give
// the same bytes as the library in less time, and hand it every kind of value that they don't know.

// valueWriter appends the encoding of v to dst.
type valueWriter func(dst []byte, v reflect.Value) ([]byte, error)

// valueEncoder encodes like the library. It keeps a writer for each type, so only one goroutine may use it.
type valueEncoder struct {
	writers map[reflect.Type]valueWriter
}

// append appends the encoding of v to dst.
func (e *valueEncoder) append(dst []byte, v any) ([]byte, error) {
	return e.writeAny(dst, reflect.ValueOf(v))
}

func (e *valueEncoder) writeAny(dst []byte, v reflect.Value) ([]byte, error) {
	if !v.IsValid() {
		return append(dst, cborNull), nil
	}
	write := e.writers[v.Type()]
	if write == nil {
		if e.writers == nil {
			e.writers = map[reflect.Type]valueWriter{}
		}
		write = e.newWriter(v.Type())
		e.writers[v.Type()] = write
	}
	return write(dst, v)
}

func (e *valueEncoder) newWriter(t reflect.Type) valueWriter {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return writeTime
	case hasCustomEncoder(t):
		return writeByLibrary
	case kind == reflect.String:
		return writeText
	case kind == reflect.Bool:
		return writeBool
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return writeInteger
	case kind == reflect.Interface:
		return func(dst []byte, v reflect.Value) ([]byte, error) { return e.writeAny(dst, v.Elem()) }
	case kind == reflect.Pointer:
		return e.newPointerWriter(t)
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return e.newSliceWriter(t)
	case kind == reflect.Struct:
		return e.newStructWriter(t)
	}
	return writeByLibrary
}

func hasCustomEncoder(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[cbor.Marshaler]()) || p.Implements(reflect.TypeFor[encoding.BinaryMarshaler]())
}

func writeByLibrary(dst []byte, v reflect.Value) ([]byte, error) {
	data, err := encoder.Marshal(v.Interface())
	return append(dst, data...), err
}

// appendHead appends the shortest head with that major type and argument.
func appendHead(dst []byte, major byte, n uint64) []byte {
	switch major <<= 5; {
	case n < cborOneByte:
		return append(dst, major|byte(n))
	case n <= math.MaxUint8:
		return append(dst, major|cborOneByte, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(dst, major|(cborOneByte+1)), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, major|(cborOneByte+2)), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, major|cborEightBytes), n)
}

func writeText(dst []byte, v reflect.Value) ([]byte, error) {
	text := v.String()
	return append(appendHead(dst, cborText, uint64(len(text))), text...), nil
}

func writeTime(dst []byte, v reflect.Value) ([]byte, error) {
	at, _ := reflect.TypeAssert[time.Time](v)
	if at.IsZero() {
		return append(dst, cborNull), nil
	}
	var scratch [len(time.RFC3339Nano)]byte
	text := at.UTC().AppendFormat(scratch[:0], time.RFC3339Nano)
	return append(appendHead(dst, cborText, uint64(len(text))), text...), nil
}

func writeBool(dst []byte, v reflect.Value) ([]byte, error) {
	if v.Bool() {
		return append(dst, cborTrue), nil
	}
	return append(dst, cborFalse), nil
}

func writeInteger(dst []byte, v reflect.Value) ([]byte, error) {
	switch {
	case v.CanUint():
		return appendHead(dst, cborUnsigned, v.Uint()), nil
	case v.Int() >= 0:
		return appendHead(dst, cborUnsigned, uint64(v.Int())), nil
	}
	return writeByLibrary(dst, v)
}

func (e *valueEncoder) newPointerWriter(t reflect.Type) valueWriter {
	write := e.newWriter(t.Elem())
	return func(dst []byte, v reflect.Value) ([]byte, error) {
		if v.IsNil() {
			return append(dst, cborNull), nil
		}
		return write(dst, v.Elem())
	}
}

func (e *valueEncoder) newSliceWriter(t reflect.Type) valueWriter {
	write := e.newWriter(t.Elem())
	return func(dst []byte, v reflect.Value) (_ []byte, err error) {
		if v.IsNil() {
			return append(dst, cborNull), nil
		}
		dst = appendHead(dst, cborArray, uint64(v.Len()))
		for i := 0; i < v.Len() && err == nil; i++ {
			dst, err = write(dst, v.Index(i))
		}
		return dst, err
	}
}

// fieldWriter writes one field of a struct.
type fieldWriter struct {
	key   []byte // the field's name, encoded
	index int
	omits func(reflect.Value) bool // nil if the field is always written
	write valueWriter              // made at the first use, like fieldReader.read
}

func (e *valueEncoder) newStructWriter(t reflect.Type) valueWriter {
	sorted, ok := sortedFields(t)
	fields := make([]fieldWriter, len(sorted))
	for i := 0; i < len(fields) && ok; i++ {
		fields[i] = fieldWriter{key: sorted[i].key, index: sorted[i].index}
		fields[i].omits, ok = omissionOf(t.Field(sorted[i].index))
	}
	if !ok || len(fields) > math.MaxUint8 {
		return writeByLibrary
	}
	return func(dst []byte, v reflect.Value) (_ []byte, err error) {
		var room [64]uint8
		present := room[:0]
		for i := range fields {
			if f := &fields[i]; f.omits == nil || !f.omits(v.Field(f.index)) {
				present = append(present, uint8(i))
			}
		}
		dst = appendHead(dst, cborMap, uint64(len(present)))
		for _, i := range present {
			f := &fields[i]
			if f.write == nil {
				f.write = e.newWriter(t.Field(f.index).Type)
			}
			if dst, err = f.write(append(dst, f.key...), v.Field(f.index)); err != nil {
				break
			}
		}
		return dst, err
	}
}

// zeroTester is a type that decides itself what omitzero omits.
type zeroTester interface{ IsZero() bool }

// omissionOf returns the test for whether a field is left out, which may be nil. ok is false for a field whose rules
// only the library knows.
func omissionOf(f reflect.StructField) (omits func(reflect.Value) bool, ok bool) {
	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	tester, kind := reflect.TypeFor[zeroTester](), f.Type.Kind()
	switch {
	case options == "":
		return nil, true
	case options == "omitzero" && kind == reflect.Struct && f.Type.Implements(tester):
		return testsZero, true
	case options == "omitzero":
		return reflect.Value.IsZero, !f.Type.Implements(tester) && !reflect.PointerTo(f.Type).Implements(tester)
	case options != "omitempty", hasCustomEncoder(f.Type):
		return nil, false
	case kind == reflect.String, kind == reflect.Slice, kind == reflect.Map:
		return func(v reflect.Value) bool { return v.Len() == 0 }, true
	case kind == reflect.Float64:
		return func(v reflect.Value) bool { return v.Float() == 0 }, true
	}
	return reflect.Value.IsZero, kind == reflect.Pointer || kind >= reflect.Bool && kind <= reflect.Uint64
}

func testsZero(v reflect.Value) bool {
	if v.CanAddr() { // A pointer fits into an interface without a copy.
		v = v.Addr()
	}
	return v.Interface().(zeroTester).IsZero()
}
