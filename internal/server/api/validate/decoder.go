package validate

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
)

// Decoder decodes the JSON bodies of requests strictly. Once all schemas are added, it is safe for concurrent use.
type Decoder struct {
	registry huma.Registry
	schemas  map[reflect.Type]*huma.Schema // for the body types whose values are checked too
}

// NewDecoder returns a decoder that keeps its schemas in registry.
func NewDecoder(registry huma.Registry) *Decoder {
	return &Decoder{registry: registry, schemas: map[reflect.Type]*huma.Schema{}}
}

// AddSchema makes Decode also check bodies of type t against the bounds and enumerations in its struct tags.
func (d *Decoder) AddSchema(t reflect.Type) { d.schemas[t] = d.registry.Schema(t, true, t.Name()) }

// Decode checks data against the type that v points to and decodes it into v.
func (d *Decoder) Decode(data []byte, v any) Mistakes {
	t := reflect.TypeOf(v).Elem()
	if found := checkJSON(data, t); len(found) > 0 {
		return found
	}
	if err := json.Unmarshal(data, v); err != nil {
		return Mistakes{"body: " + err.Error()}
	}
	schema := d.schemas[t]
	if schema == nil {
		return nil
	}
	var plain any
	if err := json.Unmarshal(data, &plain); err != nil {
		return Mistakes{"body: " + err.Error()}
	}
	var found Mistakes
	var result huma.ValidateResult
	at := huma.NewPathBuffer([]byte("body"), len("body"))
	huma.Validate(d.registry, schema, at, huma.ModeWriteToServer, plain, &result)
	for _, err := range result.Errors {
		if detail, ok := errors.AsType[*huma.ErrorDetail](err); ok { // omit the value, which may be a secret
			found = append(found, detail.Location+": "+detail.Message)
		}
	}
	return found
}

// NoBody checks the body of a request whose route takes none. It accepts null and {}, which some clients always send.
func NoBody(data []byte) Mistakes {
	if data = bytes.TrimSpace(data); len(data) == 0 || string(data) == "null" {
		return nil
	}
	return checkJSON(data, reflect.TypeFor[struct{}]())
}
