package sim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"
)

// These lines begin the checkpoints of earlier versions, which are read but never written.
//
// Such a checkpoint is a series of frames. A frame has the lengths of its two sections, and then the sections: a value,
// and the contents of the value's byte slices. The first frame of a stream lists the fields of the stream's type, each
// with its path and kind, as in ".Pools.Path text". Each later frame holds one value.
const (
	packedLine     = `[{"k":"packed"}]` + "\n"     // one stream of parts
	summarizedLine = `[{"k":"summarized"}]` + "\n" // the same, interleaved with three streams of derived data
)

var (
	errUnknownField = errors.New("unknown field")
	errMalformed    = errors.New("a value is cut off or malformed")
)

// packedReader reads the parts of a packed checkpoint. After an error it reads only zeros, which end every loop.
type packedReader struct {
	in            io.Reader
	fields        []string     // nil before the first part
	values, blobs bytes.Buffer // the unread rest of the current frame
	err           error
}

// readSummarizedPart is readPart for a checkpoint that begins with summarizedLine.
func (r *packedReader) readSummarizedPart(p *part) error {
	derived := 2 // the host's lists of domains and of volumes
	if r.fields == nil {
		derived += 4 // the summaries of all hosts, and the fields of the three streams
	}
	for range derived {
		r.nextFrame()
	}
	return r.readPart(p)
}

func (r *packedReader) readPart(p *part) error {
	if r.fields == nil {
		r.decodeFrame(&r.fields)
	}
	r.decodeFrame(p)
	return r.err
}

func (r *packedReader) nextFrame() {
	var lengths [2]int64
	r.check(binary.Read(r.in, binary.BigEndian, &lengths))
	for i, section := range []*bytes.Buffer{&r.values, &r.blobs} {
		section.Reset()
		_, err := io.CopyN(section, r.in, lengths[i])
		r.check(err)
	}
}

func (r *packedReader) decodeFrame(into any) {
	r.nextFrame()
	r.decode(reflect.ValueOf(into).Elem())
	if r.values.Len()+r.blobs.Len() > 0 {
		r.check(errMalformed)
	}
}

// check keeps the first error, and reports whether there has been none.
func (r *packedReader) check(err error) bool {
	if r.err == nil {
		r.err = err
	}
	return r.err == nil
}

func (r *packedReader) readUint() uint64 {
	if n, err := binary.ReadUvarint(&r.values); r.check(err) {
		return n
	}
	return 0
}

func (r *packedReader) readInt() int64 {
	if n, err := binary.ReadVarint(&r.values); r.check(err) {
		return n
	}
	return 0
}

// readLength reads a number of elements, each of which takes at least one byte of the section.
func (r *packedReader) readLength(section *bytes.Buffer) int {
	n := r.readUint()
	if n > uint64(section.Len()) {
		r.check(errMalformed)
		return 0
	}
	return int(n)
}

func (r *packedReader) decode(v reflect.Value) {
	t := v.Type()
	switch kind, _, _ := strings.Cut(packedKind(t), " "); kind {
	case "bool":
		v.SetBool(r.readUint() != 0)
	case "int":
		v.SetInt(r.readInt())
	case "uint":
		v.SetUint(r.readUint())
	case "text":
		v.SetString(string(r.values.Next(r.readLength(&r.values))))
	case "bytes":
		v.SetBytes(bytes.Clone(r.blobs.Next(r.readLength(&r.blobs))))
	case "time":
		v.Set(reflect.ValueOf(time.Unix(r.readInt(), int64(r.readUint())).UTC()))
	case "pointer":
		if r.readUint() != 0 {
			v.Set(r.decodeNew(t.Elem()).Addr())
		}
	case "slice":
		for range r.readLength(&r.values) {
			v.Set(reflect.Append(v, r.decodeNew(t.Elem())))
		}
	case "map":
		v.Set(reflect.MakeMap(t))
		for range r.readLength(&r.values) {
			v.SetMapIndex(r.decodeNew(t.Key()), r.decodeNew(t.Elem()))
		}
	case "struct":
		r.decodeStruct(v)
	}
}

func (r *packedReader) decodeNew(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	r.decode(v)
	return v
}

// decodeStruct reads pairs of a field's number, counted from 1, and its value. The number 0 ends them.
func (r *packedReader) decodeStruct(v reflect.Value) {
	for number := r.readUint(); number != 0; number = r.readUint() {
		if number > uint64(len(r.fields)) {
			r.check(errMalformed)
			return
		}
		stored := r.fields[number-1]
		name, kind, _ := strings.Cut(stored[strings.LastIndex(stored, ".")+1:], " ")
		field := v.FieldByName(name)
		if !field.CanSet() || packedKind(field.Type()) != kind {
			r.check(fmt.Errorf("%w %q", errUnknownField, stored))
			return
		}
		r.decode(field)
	}
}

// packedKind names a type as the list of fields does.
func packedKind(t reflect.Type) string {
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return "time"
	case k >= reflect.Int && k <= reflect.Int64:
		return "int"
	case k >= reflect.Uint && k <= reflect.Uint64:
		return "uint"
	case k == reflect.String:
		return "text"
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case k == reflect.Pointer:
		return "pointer " + packedKind(t.Elem())
	case k == reflect.Slice, k == reflect.Map:
		return k.String() + " " + packedKind(t.Elem())
	}
	return t.Kind().String()
}
