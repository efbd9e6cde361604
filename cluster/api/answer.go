package api

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

// pacedAnswer gives up on a client that doesn't read its answer, for whom memory is reserved meanwhile.
type pacedAnswer struct {
	http.ResponseWriter
	reserved *reservation
}

// Write sends p piece by piece. The next request is computed meanwhile: the client sets the pace from here on.
func (a pacedAnswer) Write(p []byte) (written int, err error) {
	if a.reserved == nil || a.reserved.held == 0 {
		return a.ResponseWriter.Write(p)
	}
	a.reserved.endTurn()
	control := http.NewResponseController(a.ResponseWriter)
	for piece := range slices.Chunk(p, pieceSize) {
		_ = control.SetWriteDeadline(time.Now().Add(pieceWait)) // only connections have deadlines
		n, err := a.ResponseWriter.Write(piece)
		if written += n; err != nil {
			return written, err
		}
	}
	_ = control.SetWriteDeadline(time.Time{}) // a stream may be silent for longer
	return written, nil
}

// FlushError sends what is buffered, at the same pace. It is for http.ResponseController.
func (a pacedAnswer) FlushError() error {
	control := http.NewResponseController(a.ResponseWriter)
	if a.reserved != nil && a.reserved.held > 0 {
		_ = control.SetWriteDeadline(time.Now().Add(pieceWait))
		defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	}
	return control.Flush()
}

// Unwrap is for http.ResponseController.
func (a pacedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// longList is the length from which a list in an answer is encoded element by element.
const longList = 16

// marshalAnswer writes v as JSON. Package json would build all of it in one growing buffer, which for a large fleet
// doubles the memory of a request and stalls the process; see maxValue.
func marshalAnswer(w io.Writer, v any) error {
	value := reflect.Indirect(reflect.ValueOf(v))
	if _, own := v.(json.Marshaler); own || !hasLongList(value) {
		return huma.DefaultJSONFormat.Marshal(w, v)
	}
	e := &answerEncoder{out: bufio.NewWriterSize(w, pieceSize)}
	before := "{"
	for field, content := range value.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if isLongList(content) && name != "" && name != "-" {
			e.list(before+`"`+name+`":[`, content)
			before = ","
		} else if member := e.member(field, content); len(member) > 0 {
			e.write(before, member)
			before = ","
		}
	}
	e.write("}\n", nil)
	_ = e.out.Flush() // the client went away: nobody is left to tell
	return e.err
}

// hasLongList reports whether v is a struct that is worth taking apart, and can be.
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

type answerEncoder struct {
	out     *bufio.Writer
	scratch bytes.Buffer
	err     error // of a value that has no JSON
	gone    bool  // the client is
}

func (e *answerEncoder) list(before string, list reflect.Value) {
	for i := 0; i < list.Len() && !e.gone; i++ {
		e.write(before, e.encode(list.Index(i).Addr().Interface()))
		before = ","
	}
	e.write("]", nil)
}

// member returns `"name":value`, or nothing for a field that its tag leaves out.
func (e *answerEncoder) member(field reflect.StructField, content reflect.Value) []byte {
	alone := reflect.New(reflect.StructOf([]reflect.StructField{{Name: field.Name, Type: field.Type, Tag: field.Tag}}))
	alone.Elem().Field(0).Set(content)
	return bytes.TrimSuffix(bytes.TrimPrefix(e.encode(alone.Interface()), []byte("{")), []byte("}"))
}

// encode returns the JSON of v, which is valid until the next call.
func (e *answerEncoder) encode(v any) []byte {
	e.scratch.Reset()
	if err := huma.DefaultJSONFormat.Marshal(&e.scratch, v); err != nil {
		e.err = err
	}
	return bytes.TrimSpace(e.scratch.Bytes())
}

func (e *answerEncoder) write(before string, data []byte) {
	_, _ = e.out.WriteString(before) // its error is that of the next write too
	_, err := e.out.Write(data)
	e.gone = err != nil
}
