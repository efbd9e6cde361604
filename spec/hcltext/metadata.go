package hcltext

import (
	"reflect"

	"github.com/novaplan/novaplan/spec"
)

// metadataWithPassword returns the metadata of an instance as it is written, with the password among the keys. The
// password is a secret there, even if the instance has it in plain text.
func metadataWithPassword(block reflect.Value) (reflect.Value, bool) {
	in, _ := reflect.TypeAssert[spec.Instance](block)
	if in.Password().IsZero() {
		return reflect.Value{}, false
	}
	all := make(map[string]any, len(in.Metadata)+1)
	for key, value := range in.Metadata {
		all[key] = value
	}
	all[spec.AdminPassKey] = in.Password()
	return reflect.ValueOf(all), true
}

// concrete returns the value in an element of such a map, and any other value as it is.
func concrete(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Interface {
		return v.Elem()
	}
	return v
}

// isSealing reports whether an edit replaces a plain secret by a sealed one, whose text may or may not be the same.
func isSealing(old, now item) bool {
	if !old.from.IsValid() || !now.from.IsValid() {
		return false
	}
	was, _ := reflect.TypeAssert[spec.Secret](old.from)
	is, _ := reflect.TypeAssert[spec.Secret](now.from)
	_, wasPlain := was.Plain()
	return wasPlain && len(is.HMAC) > 0
}
