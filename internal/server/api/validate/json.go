package validate

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
)

// maxMistakes is how many mistakes are reported for one body.
const maxMistakes = 20

// checkJSON compares JSON with the type that it will be decoded into. It finds unknown, misspelt, duplicate and missing
// fields, values of the wrong kind, and trailing data.
func checkJSON(data []byte, t reflect.Type) Mistakes {
	c := &jsonChecker{dec: json.NewDecoder(bytes.NewReader(data))}
	c.dec.UseNumber()
	err := c.checkValue(t, "body")
	if err == nil {
		if _, after := c.dec.Token(); after != io.EOF {
			c.add("body", "something follows its end")
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		c.add("body", "it ends too early")
	} else if err != nil && !errors.Is(err, errTooManyMistakes) {
		c.add("body", err.Error())
	}
	return c.found
}

type jsonChecker struct {
	dec   *json.Decoder
	found Mistakes
}

var (
	errTooManyMistakes = errors.New("enough mistakes")
	errTooDeep         = fmt.Errorf("it is nested more than %d deep", maxDepth)
)

// maxDepth is the nesting limit of encoding/json.
const maxDepth = 10_000

func (c *jsonChecker) add(at, message string) { c.found = append(c.found, at+": "+message) }

// checkValue reads the next value and checks it against t.
func (c *jsonChecker) checkValue(t reflect.Type, at string) error {
	token, err := c.dec.Token()
	if err != nil {
		return err
	}
	return c.checkRest(token, t, at)
}

// checkRest is checkValue for a value whose first token has been read.
func (c *jsonChecker) checkRest(token json.Token, t reflect.Type, at string) error {
	if len(c.found) >= maxMistakes {
		return errTooManyMistakes
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	want := kindOf(t)
	if got := kindOfToken(token); token != nil && want != "" && got != want {
		c.add(at, fmt.Sprintf("is %s, want %s", withArticle(got), withArticle(want)))
		return c.skip(token)
	}
	switch {
	case token == json.Delim('{') && t.Kind() == reflect.Struct && want != "":
		return c.checkStruct(t, at)
	case token == json.Delim('{') && t.Kind() == reflect.Map:
		return c.checkMap(t.Elem(), at)
	case token == json.Delim('[') && want != "":
		for i := 0; c.dec.More(); i++ {
			if err := c.checkValue(t.Elem(), fmt.Sprintf("%s[%d]", at, i)); err != nil {
				return err
			}
		}
		_, err := c.dec.Token()
		return err
	}
	return c.skip(token)
}

// checkStruct reads the fields of an object and checks them against the struct type t.
func (c *jsonChecker) checkStruct(t reflect.Type, at string) error {
	fields := fieldsOf(t)
	seen := map[string]bool{}
	for c.dec.More() {
		if len(c.found) >= maxMistakes {
			return errTooManyMistakes
		}
		name, token, err := c.readField()
		if err != nil {
			return err
		}
		here := at + "." + name
		if seen[name] {
			c.add(here, "is there twice")
		}
		seen[name] = true
		field, known := fields.byName(name)
		switch {
		case !known:
			c.add(printablePath(here), "there is no such field"+fields.suggest(name, at))
			err = c.skip(token)
		case token == nil && field.required && !field.isNullable():
			c.add(here, "is null, want "+withArticle(kindOf(field.typ)))
		default:
			err = c.checkRest(token, field.typ, here)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range fields {
		if f.required && !seen[f.name] {
			c.add(at+"."+f.name, "is missing")
		}
	}
	_, err := c.dec.Token()
	return err
}

// checkMap reads an object with arbitrary keys and checks its values against t.
func (c *jsonChecker) checkMap(t reflect.Type, at string) error {
	seen := map[string]bool{}
	for c.dec.More() {
		name, token, err := c.readField()
		if err != nil {
			return err
		}
		here := printablePath(at + "." + name)
		if seen[name] {
			c.add(here, "is there twice")
		}
		seen[name] = true
		if err := c.checkRest(token, t, here); err != nil {
			return err
		}
	}
	_, err := c.dec.Token()
	return err
}

// readField reads a field's name and the first token of its value.
func (c *jsonChecker) readField() (name string, value json.Token, err error) {
	token, err := c.dec.Token()
	if err != nil {
		return "", nil, err
	}
	name, _ = token.(string)
	value, err = c.dec.Token()
	return name, value, err
}

// skip reads the rest of a value that begins with token.
func (c *jsonChecker) skip(token json.Token) error {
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
		if depth > maxDepth {
			return errTooDeep
		}
		var err error
		if token, err = c.dec.Token(); err != nil {
			return err
		}
	}
}

var (
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// kindOf names the kind of JSON value that t accepts. It returns "" for interfaces and for types that decode
// themselves.
func kindOf(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if p := reflect.PointerTo(t); p.Implements(jsonUnmarshaler) || p.Implements(textUnmarshaler) {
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

func withArticle(kind string) string {
	switch kind {
	case "true or false", "":
		return kind
	case "object":
		return "an " + kind
	}
	return "a " + kind
}
