package specdiff

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

// Compare returns the blocks that differ between two specs, sorted by address. Source positions are ignored. For a
// secret it reports only that it changed.
func Compare(from, to *spec.Spec) []wire.BlockDiff {
	before, after := blocksByAddress(from), blocksByAddress(to)
	out := []wire.BlockDiff{}
	for address, old := range before {
		next, kept := after[address]
		switch {
		case !kept:
			out = append(out, wire.BlockDiff{Address: address, Change: "removed"})
		case !reflect.DeepEqual(old, next):
			if attributes := compareAttributes(old, next); len(attributes) > 0 {
				out = append(out, wire.BlockDiff{Address: address, Change: "changed", Attributes: attributes})
			}
		}
	}
	for address := range after {
		if _, had := before[address]; !had {
			out = append(out, wire.BlockDiff{Address: address, Change: "added"})
		}
	}
	slices.SortFunc(out, func(a, b wire.BlockDiff) int { return cmp.Compare(a.Address, b.Address) })
	return out
}

// blocksByAddress indexes the blocks of a spec. The singleton blocks, which have no address, appear under their type
// names.
func blocksByAddress(s *spec.Spec) map[string]any {
	blocks := map[string]any{"scheduler": s.Scheduler, "migration": s.Migration, "fencing": s.Fencing}
	v := reflect.ValueOf(*s)
	for i := range v.NumField() {
		list := v.Field(i)
		if list.Kind() != reflect.Slice || list.Type().Elem().Kind() != reflect.Struct {
			continue
		}
		for k := range list.Len() {
			block := list.Index(k)
			if address := block.FieldByName("Address"); address.IsValid() {
				blocks[address.String()] = block.Interface()
			}
		}
	}
	return blocks
}

// compareAttributes compares two blocks field by field.
func compareAttributes(old, next any) []wire.Attribute {
	a, b := reflect.ValueOf(old), reflect.ValueOf(next)
	var out []wire.Attribute
	for i := range a.NumField() {
		field := a.Type().Field(i)
		if field.Type == reflect.TypeFor[spec.Source]() || field.Name == "Address" ||
			reflect.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface()) {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		was, is := formatValue(a.Field(i)), formatValue(b.Field(i))
		if was == is && was != "" {
			if !secretsDiffer(a.Field(i), b.Field(i)) {
				continue // one is nil and the other empty
			}
			is += ", changed"
		}
		out = append(out, wire.Attribute{Name: name, Old: was, New: is})
	}
	return out
}

// sensitive is shown instead of a secret.
const sensitive = "(sensitive)"

// formatValue formats a value for display, without its secrets.
func formatValue(v reflect.Value) string {
	if !v.IsValid() || v.IsZero() {
		return ""
	}
	clean := redact(v, func(spec.Secret) string { return sensitive })
	if text, ok := clean.(string); ok {
		return text
	}
	data, err := json.Marshal(clean)
	if err != nil {
		return "?"
	}
	return string(data)
}

// redact copies a value into plain JSON types and replaces each secret with the result of word. It handles the kinds
// that occur in a spec, and treats any other kind as sensitive.
func redact(v reflect.Value, word func(spec.Secret) string) any {
	if s, ok := v.Interface().(spec.Secret); ok {
		if s.IsZero() {
			return ""
		}
		return word(s)
	}
	if e, ok := v.Interface().(spec.Expr); ok {
		return hcltext.Expr(e)
	}
	switch v.Kind() {
	case reflect.String:
		return spec.WithoutLogins(v.String()) // revisions written by older versions have logins in URLs
	case reflect.Bool, reflect.Int, reflect.Int64, reflect.Float64, reflect.Uint32, reflect.Uint64:
		if text, ok := v.Interface().(interface{ String() string }); ok {
			return text.String()
		}
		return v.Interface()
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return redact(v.Elem(), word)
	case reflect.Slice:
		list := make([]any, v.Len())
		for i := range list {
			list[i] = redact(v.Index(i), word)
		}
		return list
	case reflect.Map:
		m := make(map[string]any, v.Len())
		for _, key := range v.MapKeys() {
			m[key.String()] = redact(v.MapIndex(key), word)
		}
		return m
	case reflect.Struct:
		m := map[string]any{}
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			if name != "" && name != "-" && !v.Field(i).IsZero() {
				m[name] = redact(v.Field(i), word)
			}
		}
		return m
	}
	return sensitive
}

// secretsDiffer reports whether two values that are displayed alike contain different secrets. A secret that was only
// sealed with another key counts as the same.
func secretsDiffer(a, b reflect.Value) bool {
	compared := func(s spec.Secret) string { return hex.EncodeToString(s.HMAC) }
	return !reflect.DeepEqual(redact(a, compared), redact(b, compared))
}
