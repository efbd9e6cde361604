package state

import (
	"encoding"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// UnknownFieldError names a field that this novaplan doesn't know, by its place in what was to be read. It is an
// ErrNewer.
type UnknownFieldError struct {
	Place string
	Known []string // the fields that there are in that place
}

// Error says so.
func (e *UnknownFieldError) Error() string {
	return fmt.Sprintf("%v (there is no field %q)", ErrNewer, e.Place)
}

// Unwrap makes it an ErrNewer.
func (e *UnknownFieldError) Unwrap() error { return ErrNewer }

// unknownField finds the first field in data that t doesn't have; nil when there is none.
func unknownField(data []byte, t reflect.Type, place string) *UnknownFieldError {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if readsItself(t) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return unknownIn(data, t, place)
	case reflect.Slice, reflect.Array:
		var items []cbor.RawMessage
		if t.Elem().Kind() == reflect.Uint8 || decoder.Unmarshal(data, &items) != nil {
			return nil
		}
		for i := range items {
			if e := unknownField(items[i], t.Elem(), fmt.Sprintf("%s[%d]", place, i)); e != nil {
				return e
			}
		}
	case reflect.Map:
		var entries map[string]cbor.RawMessage
		if decoder.Unmarshal(data, &entries) != nil {
			return nil
		}
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			if e := unknownField(entries[name], t.Elem(), place+"."+name); e != nil {
				return e
			}
		}
	}
	return nil
}

func unknownIn(data []byte, t reflect.Type, place string) *UnknownFieldError {
	var written map[string]cbor.RawMessage
	if decoder.Unmarshal(data, &written) != nil {
		return nil
	}
	fields := map[string]reflect.Type{}
	noteFields(fields, t)
	for _, name := range slices.Sorted(maps.Keys(written)) {
		at := strings.TrimPrefix(place+"."+name, ".")
		of, known := fields[name]
		if !known {
			return &UnknownFieldError{Place: at, Known: slices.Sorted(maps.Keys(fields))}
		}
		if e := unknownField(written[name], of, at); e != nil {
			return e
		}
	}
	return nil
}

func noteFields(fields map[string]reflect.Type, t reflect.Type) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			noteFields(fields, f.Type)
		case name != "" && name != "-":
			fields[name] = f.Type
		}
	}
}

// readsItself reports whether a type's own method reads it, so that its fields say nothing.
func readsItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return t == reflect.TypeFor[time.Time]() || p.Implements(reflect.TypeFor[cbor.Unmarshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]())
}
