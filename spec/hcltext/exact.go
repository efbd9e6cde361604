package hcltext

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Block returns one block, which must not be an element of a repeated one, as text to evaluate again. Unlike Write it
// leaves logins in texts. expressions replace the values of attributes, which is the only way to write a secret.
func Block[T any, B spec.Block[T]](block B, expressions map[string]string) string {
	v, head := reflect.ValueOf(block).Elem(), block.Head()
	exact := map[string]string{}
	for field, value := range v.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch value := value.Interface().(type) {
		case string:
			if value != "locked = true" {
				exact[name] = Quote(value)
			}
		case map[string]string:
			var parts []string
			for _, key := range slices.Sorted(maps.Keys(value)) {
				parts = append(parts, Quote(key)+" = "+Quote(value[key]))
			}
			exact[name] = enclose("{ ", parts, " }")
		}
	}
	maps.Copy(exact, expressions)
	body := bodyOf(v)
	for i, it := range body {
		if value, ok := exact[it.name]; ok && !it.isBlock() {
			body[i].value = value
		}
	}
	if head.Name != head.Address.Label() {
		body = slices.Insert(body, 0, item{name: "name", value: Quote(head.Name)})
	}
	var text strings.Builder
	w := &writer{emit: func(line string) { text.WriteString(line + "\n") }}
	w.writeBlock("", item{name: head.Address.Kind() + " " + Quote(head.Address.Label()), body: body})
	return text.String()
}

// Reference returns the expression by which a folder refers to an address.
func Reference(a spec.Address) string {
	text := string(a.Block().Local())
	if strings.HasSuffix(text, "]") {
		text = string(spec.Address(a.Kind() + "[" + Quote(a.Label()) + "]").InModule(a.Module().Local()))
	}
	if _, key := KeyOf(a); key != "" {
		text += "[" + key + "]"
	}
	return text
}
