package rest

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

// The largest JSON bodies, in bytes: of a caller who is known, and of a login.
const (
	maxBody      = 256 << 10
	maxLoginBody = 16 << 10
)

// Decode reads the request's JSON body into v; see Unmarshal.
func (r *Request) Decode(v any) error {
	limit := int64(maxBody)
	if r.View == nil {
		limit = maxLoginBody
	}
	data, err := r.Exchange.ReadBody(r.Context(), limit)
	if err != nil {
		return err
	}
	return Unmarshal(data, v)
}

// Unmarshal decodes JSON. Like OpenStack it refuses a field that v lacks, so nothing that a client sends is ignored.
func Unmarshal(data []byte, v any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(v)
	if err == nil && decoder.More() {
		err = errors.New("there is more after the end")
	}
	if err == nil {
		return nil
	}
	if refused, ok := errors.AsType[*cloud.Error](err); ok {
		return refused
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return cloud.Errorf(cloud.Invalid, "Invalid input for field/attribute %s: it can't be a JSON %s.",
			wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:], wrong.Value)
	}
	if field, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return cloud.Errorf(cloud.Invalid, "Additional properties are not allowed (%.80s was unexpected).", field)
	}
	return cloud.Errorf(cloud.Invalid, "Malformed request body: %v.", err)
}

// Required returns the error for a field that is missing.
func Required(field string) error {
	return cloud.Errorf(cloud.Invalid, "Invalid input: '%s' is a required property.", field)
}

// Int is a number that clients may also send as a string.
type Int int

// UnmarshalJSON implements json.Unmarshaler.
func (n *Int) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	value, err := strconv.ParseInt(strings.Trim(string(data), `"`), 10, 32)
	if err != nil {
		return cloud.Errorf(cloud.Invalid, "Invalid input: %.40s is not an integer of 32 bits.", data)
	}
	*n = Int(value)
	return nil
}

// Bool is a truth value that clients may also send as a string.
type Bool bool

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bool) UnmarshalJSON(data []byte) error {
	switch strings.ToLower(strings.Trim(string(data), `"`)) {
	case "true", "1", "yes", "on":
		*b = true
	case "false", "0", "no", "off", "null", "":
		*b = false
	default:
		return cloud.Errorf(cloud.Invalid, "Invalid input: %.40s is not true or false.", data)
	}
	return nil
}

// Text is a string that clients may also send as a number, such as the id of a flavor.
type Text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(data []byte) error {
	var number json.Number
	if json.Unmarshal(data, (*string)(t)) == nil {
		return nil
	} else if json.Unmarshal(data, &number) != nil {
		return cloud.Errorf(cloud.Invalid, "Invalid input: %.40s is not a string.", data)
	}
	*t = Text(number)
	return nil
}

// Optional is a string whose absence differs from null. Null reads as the empty string.
type Optional struct {
	Value *string // nil if it is absent
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *Optional) UnmarshalJSON(data []byte) error {
	o.Value = new(string)
	return json.Unmarshal(data, o.Value)
}
