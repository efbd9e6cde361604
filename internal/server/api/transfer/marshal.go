package transfer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// longList is the length from which a list in a response is encoded element by element.
const longList = 16

// MarshalResponse writes v as JSON. Package json would build all of it in one growing buffer, which for a large fleet
// doubles the memory of a request and stalls the process; see maxValue.
func MarshalResponse(w io.Writer, v any) error {
	value := reflect.Indirect(reflect.ValueOf(v))
	if _, own := v.(json.Marshaler); own || !hasLongList(value) {
		return huma.DefaultJSONFormat.Marshal(w, v)
	}
	e := &responseEncoder{out: bufio.NewWriterSize(w, PieceSize)}
	before := "{"
	for field, content := range value.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if isLongList(content) && name != "" && name != "-" {
			e.writeList(before+`"`+name+`":[`, content)
			before = ","
		} else if encoded := e.encodeField(field, content); len(encoded) > 0 {
			e.write(before, encoded)
			before = ","
		}
	}
	e.write("}\n", nil)
	_ = e.out.Flush() // fails only if the client has disconnected
	return e.err
}

// hasLongList reports whether v is a struct with a long list that can be encoded field by field.
func hasLongList(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	found := false
	for field, content := range v.Fields() {
		if field.Anonymous || !field.IsExported() {
			return false
		}
		found = found || isLongList(content)
	}
	return found
}

func isLongList(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Len() >= longList && v.Type().Elem().Kind() == reflect.Struct
}

type responseEncoder struct {
	out     *bufio.Writer
	scratch bytes.Buffer
	err     error // set if a value can't be encoded
	gone    bool  // the client has disconnected
}

func (e *responseEncoder) writeList(before string, list reflect.Value) {
	for i := 0; i < list.Len() && !e.gone; i++ {
		e.write(before, e.encode(list.Index(i).Addr().Interface()))
		before = ","
	}
	e.write("]", nil)
}

// encodeField returns `"name":value`, or nothing for a field that its tag omits.
func (e *responseEncoder) encodeField(field reflect.StructField, content reflect.Value) []byte {
	alone := reflect.New(reflect.StructOf([]reflect.StructField{{Name: field.Name, Type: field.Type, Tag: field.Tag}}))
	alone.Elem().Field(0).Set(content)
	return bytes.TrimSuffix(bytes.TrimPrefix(e.encode(alone.Interface()), []byte("{")), []byte("}"))
}

// encode returns the JSON of v, which is valid until the next call.
func (e *responseEncoder) encode(v any) []byte {
	e.scratch.Reset()
	if err := huma.DefaultJSONFormat.Marshal(&e.scratch, v); err != nil {
		e.err = err
	}
	return bytes.TrimSpace(e.scratch.Bytes())
}

func (e *responseEncoder) write(before string, data []byte) {
	_, _ = e.out.WriteString(before) // the next write returns the same error
	_, err := e.out.Write(data)
	e.gone = err != nil
}
