package state

import (
	"bytes"
	"encoding/binary"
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
		return new(recentSecond).read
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

// recentSecond is the last time of one field, without its fraction. Rows that follow each other were mostly written in
// the same second.
type recentSecond struct {
	text  [len("2006-01-02T15:04:05")]byte
	at    time.Time // zero before the first row
	value time.Time // here, so that setting a field allocates nothing
}

func (r *recentSecond) read(data []byte, v reflect.Value) ([]byte, bool) {
	major, n, rest, ok := cutHead(data)
	if !ok || major != cborText || n > uint64(len(rest)) || n <= uint64(len(r.text)) {
		return readByLibrary(data, v)
	}
	second := rest[:len(r.text)]
	fraction, ok := parseFraction(rest[len(second):n])
	if ok && (r.at.IsZero() || string(second) != string(r.text[:])) {
		copy(r.text[:], second)
		r.at = time.Time{}
		ok = r.at.UnmarshalText(append(r.text[:], 'Z')) == nil
	}
	if !ok {
		return readByLibrary(data, v)
	}
	r.value = r.at.Add(fraction)
	v.Set(reflect.ValueOf(&r.value).Elem())
	return rest[n:], true
}

// parseFraction parses the end of a time in UTC: "Z", or such as ".25Z".
func parseFraction(text []byte) (fraction time.Duration, ok bool) {
	text, ok = bytes.CutSuffix(text, []byte("Z"))
	if !ok || len(text) == 0 {
		return 0, ok
	}
	unit := time.Second
	for _, digit := range text[1:] {
		if unit /= 10; digit < '0' || digit > '9' || unit == 0 {
			return 0, false
		}
		fraction += time.Duration(digit-'0') * unit
	}
	return fraction, text[0] == '.' && len(text) > 1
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

// maxQuickElements bounds the allocation that a damaged length can cause. The library checks the data first.
const maxQuickElements = 64

// fieldReader reads one field of a struct.
type fieldReader struct {
	key         []byte // the field's name, encoded
	start, mask uint64 // the first eight bytes of key, which are compared at once; see wordAt
	index       int
	read        valueReader // made at the first use, because most fields never occur and a type may contain itself
}

// wordAt returns the first eight bytes of data, filled up with zeros. No key contains a zero.
func wordAt(data []byte) uint64 {
	if len(data) >= 8 {
		return binary.LittleEndian.Uint64(data)
	}
	var word [8]byte
	copy(word[:], data)
	return binary.LittleEndian.Uint64(word[:])
}

func (f *fieldReader) matchesAfterStart(data []byte) bool {
	return len(f.key) <= 8 || bytes.HasPrefix(data[8:], f.key[8:])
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
		for i, next := 0, wordAt(rest); i < len(fields) && left > 0 && ok; i++ {
			f := &fields[i]
			if next&f.mask != f.start || !f.matchesAfterStart(rest) {
				continue
			}
			if f.read == nil {
				f.read = newValueReader(t.Field(f.index).Type)
			}
			rest, ok = f.read(rest[len(f.key):], v.Field(f.index))
			left, next = left-1, wordAt(rest)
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
		fields = append(fields, fieldReader{
			key: key, start: wordAt(key), mask: wordAt(bytes.Repeat([]byte{0xff}, len(key))), index: i,
		})
	}
	slices.SortFunc(fields, func(a, b fieldReader) int { return bytes.Compare(a.key, b.key) })
	return fields, true
}
