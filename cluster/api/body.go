package api

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// bodies reads the JSON of requests. What a route doesn't know in a body, or misses there, refuses the request: a
// misspelt field would count as one that was left out, and a fleet whose instances were left out is one that is to go.
type bodies struct {
	registry huma.Registry
	checked  map[reflect.Type]*huma.Schema // of bodies whose values have bounds too
}

// misfits are all that is wrong with a body, each with its place first.
type misfits []string

// Error has a line for each.
func (m misfits) Error() string { return strings.Join(m, "\n") }

// unmarshal is json.Unmarshal for the body of a request, v points to its type.
func (b *bodies) unmarshal(data []byte, v any) misfits {
	t := reflect.TypeOf(v).Elem()
	if found := misfitsOf(data, t); len(found) > 0 {
		return found
	}
	if err := json.Unmarshal(data, v); err != nil {
		return misfits{"body: " + err.Error()}
	}
	schema := b.checked[t]
	if schema == nil {
		return nil
	}
	var plain any
	if err := json.Unmarshal(data, &plain); err != nil {
		return misfits{"body: " + err.Error()}
	}
	var found misfits
	var result huma.ValidateResult
	at := huma.NewPathBuffer([]byte("body"), len("body"))
	huma.Validate(b.registry, schema, at, huma.ModeWriteToServer, plain, &result)
	for _, err := range result.Errors {
		var detail *huma.ErrorDetail
		if errors.As(err, &detail) { // without its value, which may be a secret
			found = append(found, detail.Location+": "+detail.Message)
		}
	}
	return found
}

// mostMisfits is how many mistakes of one body are told.
const mostMisfits = 20

// misfitsOf compares JSON with the type that it is for: fields that the type doesn't have, in this spelling, or that
// come twice, fields that are missing, values of another kind, and whatever follows the value.
func misfitsOf(data []byte, t reflect.Type) misfits {
	r := &bodyReader{dec: json.NewDecoder(bytes.NewReader(data))}
	r.dec.UseNumber()
	err := r.value(t, "body")
	if err == nil {
		if _, after := r.dec.Token(); after != io.EOF {
			r.add("body", "something follows its end")
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		r.add("body", "it ends too early")
	} else if err != nil && !errors.Is(err, errEnough) {
		r.add("body", err.Error())
	}
	return r.found
}

type bodyReader struct {
	dec   *json.Decoder
	found misfits
}

var (
	errEnough = errors.New("enough mistakes")
	errNested = fmt.Errorf("it is nested more than %d deep", mostNested)
)

// mostNested is what encoding/json takes.
const mostNested = 10_000

func (r *bodyReader) add(at, what string) { r.found = append(r.found, at+": "+what) }

// value reads the next value, which is for t.
func (r *bodyReader) value(t reflect.Type, at string) error {
	token, err := r.dec.Token()
	if err != nil {
		return err
	}
	return r.rest(token, t, at)
}

// rest reads what follows the first token of a value.
func (r *bodyReader) rest(token json.Token, t reflect.Type, at string) error {
	if len(r.found) >= mostMisfits {
		return errEnough
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	want := kindOf(t)
	if got := kindOfToken(token); token != nil && want != "" && got != want {
		r.add(at, fmt.Sprintf("is %s, want %s", article(got), article(want)))
		return r.skip(token)
	}
	switch {
	case token == json.Delim('{') && t.Kind() == reflect.Struct && want != "":
		return r.object(t, at)
	case token == json.Delim('{') && t.Kind() == reflect.Map:
		return r.entries(t.Elem(), at)
	case token == json.Delim('[') && want != "":
		for i := 0; r.dec.More(); i++ {
			if err := r.value(t.Elem(), fmt.Sprintf("%s[%d]", at, i)); err != nil {
				return err
			}
		}
		_, err := r.dec.Token()
		return err
	}
	return r.skip(token)
}

// object reads the fields of a struct.
func (r *bodyReader) object(t reflect.Type, at string) error {
	fields := fieldsOf(t)
	seen := map[string]bool{}
	for r.dec.More() {
		if len(r.found) >= mostMisfits {
			return errEnough
		}
		name, token, err := r.member()
		if err != nil {
			return err
		}
		here := at + "." + name
		if seen[name] {
			r.add(here, "is there twice")
		}
		seen[name] = true
		field, known := fields.byName(name)
		switch {
		case !known:
			r.add(printablePlace(here), "there is no such field"+fields.advice(name, at))
			err = r.skip(token)
		case token == nil && field.required && !field.nullable():
			r.add(here, "is null, want "+article(kindOf(field.typ)))
		default:
			err = r.rest(token, field.typ, here)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range fields {
		if f.required && !seen[f.name] {
			r.add(at+"."+f.name, "is missing")
		}
	}
	_, err := r.dec.Token()
	return err
}

// entries reads a map whose keys are anybody's.
func (r *bodyReader) entries(t reflect.Type, at string) error {
	seen := map[string]bool{}
	for r.dec.More() {
		name, token, err := r.member()
		if err != nil {
			return err
		}
		here := printablePlace(at + "." + name)
		if seen[name] {
			r.add(here, "is there twice")
		}
		seen[name] = true
		if err := r.rest(token, t, here); err != nil {
			return err
		}
	}
	_, err := r.dec.Token()
	return err
}

// member reads a name and the first token of its value.
func (r *bodyReader) member() (name string, value json.Token, err error) {
	token, err := r.dec.Token()
	if err != nil {
		return "", nil, err
	}
	name, _ = token.(string)
	value, err = r.dec.Token()
	return name, value, err
}

// skip reads the rest of a value that begins with token.
func (r *bodyReader) skip(token json.Token) error {
	depth := 0
	for {
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
		if depth == 0 {
			return nil
		}
		if depth > mostNested {
			return errNested
		}
		var err error
		if token, err = r.dec.Token(); err != nil {
			return err
		}
	}
}

var (
	readsJSON = reflect.TypeFor[json.Unmarshaler]()
	readsText = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// kindOf names the kind of JSON that a type takes; "": the type itself knows.
func kindOf(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if p := reflect.PointerTo(t); p.Implements(readsJSON) || p.Implements(readsText) {
		return ""
	}
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "string"
	case reflect.Struct, reflect.Map:
		return "object"
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return "string"
		}
		return "list"
	case reflect.Interface:
		return ""
	}
	return "number"
}

func kindOfToken(token json.Token) string {
	switch token.(type) {
	case bool:
		return "true or false"
	case string:
		return "string"
	case json.Number:
		return "number"
	}
	if token == json.Delim('[') {
		return "list"
	}
	return "object"
}

func article(kind string) string {
	switch kind {
	case "true or false", "":
		return kind
	case "object":
		return "an " + kind
	}
	return "a " + kind
}
