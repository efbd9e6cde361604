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

// UnknownFieldError reports a field that this novaplan does not know. Place is its path in the decoded value. The error
// wraps ErrNewer.
type UnknownFieldError struct {
	Place string
	Known []string // the valid fields of the enclosing struct
}

// Error names the unknown field.
func (e *UnknownFieldError) Error() string {
	return fmt.Sprintf("%v (there is no field %q)", ErrNewer, e.Place)
}

// Unwrap returns ErrNewer.
func (e *UnknownFieldError) Unwrap() error { return ErrNewer }

// findUnknownField returns an error for the first field in data that t lacks, or nil if there is none.
func findUnknownField(data []byte, t reflect.Type, path string) *UnknownFieldError {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if hasCustomDecoder(t) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return findUnknownStructField(data, t, path)
	case reflect.Slice, reflect.Array:
		var items []cbor.RawMessage
		if t.Elem().Kind() == reflect.Uint8 || decoder.Unmarshal(data, &items) != nil {
			return nil
		}
		for i := range items {
			if e := findUnknownField(items[i], t.Elem(), fmt.Sprintf("%s[%d]", path, i)); e != nil {
				return e
			}
		}
	case reflect.Map:
		var entries map[string]cbor.RawMessage
		if decoder.Unmarshal(data, &entries) != nil {
			return nil
		}
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			if e := findUnknownField(entries[name], t.Elem(), path+"."+name); e != nil {
				return e
			}
		}
	}
	return nil
}

func findUnknownStructField(data []byte, t reflect.Type, path string) *UnknownFieldError {
	var written map[string]cbor.RawMessage
	if decoder.Unmarshal(data, &written) != nil {
		return nil
	}
	fields := map[string]reflect.Type{}
	collectFields(fields, t)
	for _, name := range slices.Sorted(maps.Keys(written)) {
		at := strings.TrimPrefix(path+"."+name, ".")
		of, known := fields[name]
		if !known {
			return &UnknownFieldError{Place: at, Known: slices.Sorted(maps.Keys(fields))}
		}
		if e := findUnknownField(written[name], of, at); e != nil {
			return e
		}
	}
	return nil
}

func collectFields(fields map[string]reflect.Type, t reflect.Type) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			collectFields(fields, f.Type)
		case name != "" && name != "-":
			fields[name] = f.Type
		}
	}
}

// hasCustomDecoder reports whether a type decodes itself, so that its fields do not describe its encoding.
func hasCustomDecoder(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return t == reflect.TypeFor[time.Time]() || p.Implements(reflect.TypeFor[cbor.Unmarshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]())
}
