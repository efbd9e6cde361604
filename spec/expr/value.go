package expr

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/spec/hcltext"
)

func kindOf(v any) kind {
	switch v.(type) {
	case bool:
		return kindBool
	case float64:
		return kindNumber
	case string:
		return kindString
	case []any:
		return kindList
	case map[string]any:
		return kindMap
	}
	return kindNull
}

// convert returns v as a value of a kind. As in HCL, a string that spells a number stands for that number.
func convert(v any, to kind) (any, bool) {
	if to == kindAny || kindOf(v) == to {
		return v, true
	}
	if text, ok := v.(string); ok && to == kindNumber {
		if n, ok := parseNumber(text); ok {
			return n, true
		}
	}
	return nil, false
}

// parseNumber accepts decimal notation only, unlike strconv, which also reads "inf" and "0x10".
func parseNumber(text string) (float64, bool) {
	if len(text) > 64 || strings.Trim(text, "0123456789+-.eE") != "" {
		return 0, false
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil
}

// textOf returns a value as part of a string. Null is "null", so that a message can show a missing label.
func textOf(v any) (string, bool) {
	switch v := v.(type) {
	case nil:
		return "null", true
	case bool:
		return strconv.FormatBool(v), true
	case float64:
		return hcltext.Number(v), true
	case string:
		return v, true
	}
	return "", false
}

// show returns a value for a message: short, and safe for a terminal.
func show(v any) string {
	switch v := v.(type) {
	case string:
		return hcltext.Quote(shorten(v))
	case []any:
		return "a list of " + strconv.Itoa(len(v))
	case map[string]any:
		return "a map of " + strconv.Itoa(len(v))
	}
	text, _ := textOf(v)
	return text
}

func shorten(text string) string {
	const most = 80
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "..."
}

func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

// appendKey appends bytes that only equal values share.
func appendKey(b []byte, v any) []byte {
	switch v := v.(type) {
	case string:
		return append(append(strconv.AppendInt(append(b, 's'), int64(len(v)), 10), ':'), v...)
	case []any:
		b = append(b, '[')
		for _, element := range v {
			b = appendKey(b, element)
		}
		return append(b, ']')
	case map[string]any:
		b = append(b, '{')
		for _, key := range sortedKeys(v) {
			b = appendKey(appendKey(b, key), v[key])
		}
		return append(b, '}')
	}
	text, _ := textOf(v)
	return append(append(b, text...), ';')
}
