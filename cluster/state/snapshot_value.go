package state

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Every local command begins by decoding the rows of a snapshot. The readers of this file do that several times faster
// than the library, because they know only what the encoder writes: definite lengths, and fields in sorted order. They
// give up on anything else, and the library then decodes the row or says what is wrong with it.

// valueReader decodes the first value of data into v, which is zero, and returns what follows. If ok is false, v may be
// partly filled. A reader remembers earlier values, so only one goroutine may use it.
type valueReader func(data []byte, v reflect.Value) (rest []byte, ok bool)

// newRowDecoder returns a function that is equivalent to decode, for a series of values of one type.
func newRowDecoder[V any]() func(data []byte) (V, error) {
	read := newValueReader(reflect.TypeFor[V]())
	v := new(V)
	return func(data []byte) (V, error) {
		var zero V
		*v = zero
		if rest, ok := read(data, reflect.ValueOf(v).Elem()); ok && len(rest) == 0 {
			return *v, nil
		}
		*v = zero
		err := decode(data, v)
		return *v, err
	}
}

func newValueReader(t reflect.Type) valueReader {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return readTime
	case hasCustomDecoder(t):
		return readByLibrary
	case kind == reflect.String:
		return new(recentTexts).read
	case kind == reflect.Bool:
		return readBool
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return readInteger
	case kind == reflect.Pointer:
		return newPointerReader(t)
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return newSliceReader(t)
	case kind == reflect.Struct:
		return newStructReader(t)
	}
	return readByLibrary
}

func readByLibrary(data []byte, v reflect.Value) ([]byte, bool) {
	rest, err := decoder.UnmarshalFirst(data, v.Addr().Interface())
	return rest, err == nil
}

// recentTexts are the last different texts of one field. Most fields have the same few values in all rows, which then
// share their memory.
type recentTexts struct {
	texts [4]string
	next  int
}

func (r *recentTexts) read(data []byte, v reflect.Value) ([]byte, bool) {
	major, n, rest, ok := cutHead(data)
	if !ok || major != cborText || n > uint64(len(rest)) {
		return nil, false
	}
	text, rest := rest[:n], rest[n:]
	for _, known := range &r.texts {
		if known == string(text) {
			v.SetString(known)
			return rest, true
		}
	}
	if !utf8.Valid(text) {
		return nil, false
	}
	r.next = (r.next + 1) % len(r.texts)
	r.texts[r.next] = string(text)
	v.SetString(r.texts[r.next])
	return rest, true
}

func readTime(data []byte, v reflect.Value) ([]byte, bool) {
	text, rest := cutText(data, "")
	if bytes.HasSuffix(text, []byte("Z")) && v.Addr().Interface().(*time.Time).UnmarshalText(text) == nil {
		return rest, true
	}
	return readByLibrary(data, v)
}

func readBool(data []byte, v reflect.Value) ([]byte, bool) {
	if len(data) == 0 || data[0] != cborFalse && data[0] != cborTrue {
		return nil, false
	}
	v.SetBool(data[0] == cborTrue)
	return data[1:], true
}

func readInteger(data []byte, v reflect.Value) ([]byte, bool) {
	major, n, rest, ok := cutHead(data)
	switch plain := ok && major == cborUnsigned && n <= math.MaxInt64; {
	case plain && v.CanInt() && !v.OverflowInt(int64(n)):
		v.SetInt(int64(n))
	case plain && v.CanUint() && !v.OverflowUint(n):
		v.SetUint(n)
	default:
		return readByLibrary(data, v)
	}
	return rest, true
}

func newPointerReader(t reflect.Type) valueReader {
	read := newValueReader(t.Elem())
	return func(data []byte, v reflect.Value) ([]byte, bool) {
		if major, _, _, ok := cutHead(data); !ok || major > cborMap { // such as null
			return readByLibrary(data, v)
		}
		v.Set(reflect.New(t.Elem()))
		return read(data, v.Elem())
	}
}

func newSliceReader(t reflect.Type) valueReader {
	read := newValueReader(t.Elem())
	return func(data []byte, v reflect.Value) ([]byte, bool) {
		major, n, rest, ok := cutHead(data)
		if !ok || major != cborArray || n == 0 || n > maxQuickElements {
			return readByLibrary(data, v)
		}
		v.Grow(int(n))
		v.SetLen(int(n))
		v.SetCap(int(n)) // Versions of a row share its slices, so an append must not find room.
		for i := 0; i < int(n) && ok; i++ {
			rest, ok = read(rest, v.Index(i))
		}
		return rest, ok
	}
}

// maxQuickElements bounds what a damaged length can allocate. The library checks the data first.
const maxQuickElements = 64

// fieldReader reads one field of a struct.
type fieldReader struct {
	key   []byte // the field's name, encoded
	index int
	read  valueReader // made at the first use, because most fields never occur and a type may contain itself
}

func newStructReader(t reflect.Type) valueReader {
	fields, ok := sortedFields(t)
	if !ok {
		return readByLibrary
	}
	return func(data []byte, v reflect.Value) ([]byte, bool) {
		major, left, rest, ok := cutHead(data)
		if !ok || major != cborMap {
			return nil, false
		}
		for i := 0; i < len(fields) && left > 0 && ok; i++ {
			f := &fields[i]
			if !bytes.HasPrefix(rest, f.key) {
				continue
			}
			if f.read == nil {
				f.read = newValueReader(t.Field(f.index).Type)
			}
			rest, ok = f.read(rest[len(f.key):], v.Field(f.index))
			left--
		}
		return rest, ok && left == 0
	}
}

// sortedFields returns the fields of a struct in the encoder's order. ok is false unless a json tag names each one.
func sortedFields(t reflect.Type) (fields []fieldReader, ok bool) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		key, err := encoder.Marshal(name)
		if err != nil || name == "" || name == "-" || !f.IsExported() || f.Tag.Get("cbor") != "" {
			return nil, false
		}
		fields = append(fields, fieldReader{key: key, index: i})
	}
	slices.SortFunc(fields, func(a, b fieldReader) int { return bytes.Compare(a.key, b.key) })
	return fields, true
}
