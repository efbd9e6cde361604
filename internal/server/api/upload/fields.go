package upload

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/validate"
)

// Field is a value that comes with an upload, in the query or in the form. It stands for the field of that name in the
// route's JSON body.
type Field struct {
	Name, Doc string
	Type      string // "string", "integer", "boolean", or "array" for strings that may be repeated
	isOption  bool   // the JSON body has it in options
}

// variableField gives a value to a variable.
const variableField = "var"

// PlanFields returns the fields of POST /v1/plan.
func PlanFields() []Field {
	return append(sharedFields(), Field{Name: "text", Type: "string", Doc: "normal or wide: also the plan as text"})
}

// ApplyFields returns the fields of POST /v1/apply.
func ApplyFields() []Field {
	return append(sharedFields(),
		Field{Name: "base", Type: "integer", Doc: "of the plan; required"},
		Field{Name: "digest", Type: "string", Doc: "of the plan; required"},
		Field{Name: "message", Type: "string", Doc: "for the history"},
		Field{Name: "commit", Type: "string", Doc: "that the files are from, for the history"})
}

func sharedFields() []Field {
	return []Field{
		{Name: variableField, Type: "array", Doc: "NAME=VALUE, as -var takes it"},
		{Name: "target", Type: "array", Doc: "plan only for this address", isOption: true},
		{Name: "exclude", Type: "array", Doc: "plan nothing for this address", isOption: true},
		{Name: "allow_partial", Type: "boolean", Doc: "go on although some instances fit nowhere", isOption: true},
		{Name: "edits_only", Type: "boolean", Doc: "exclude holds back only edits", isOption: true},
		{Name: "destroy", Type: "boolean", Doc: "remove everything", isOption: true},
	}
}

// Request splits a form into its spec and the JSON body that its other fields stand for.
func (f *Form) Request(fields []Field) (wire.Written, []byte, error) {
	written := wire.Written{Files: f.Files, Variables: map[string]string{}}
	options := map[string]any{}
	body := map[string]any{"options": options}
	var found validate.Mistakes
	for _, name := range slices.Sorted(maps.Keys(f.Fields)) {
		at := slices.IndexFunc(fields, func(known Field) bool { return known.Name == name })
		if at < 0 {
			found = append(found, fmt.Sprintf("field %.40q: there is no such field%s", name, suggest(name, fields)))
			continue
		}
		switch value, mistake := fields[at].parse(f.Fields[name]); {
		case mistake != "":
			found = append(found, name+": "+mistake)
		case name == variableField:
			found = append(found, splitVariables(f.Fields[name], written.Variables)...)
		case fields[at].isOption:
			options[name] = value
		default:
			body[name] = value
		}
	}
	if len(found) > 0 {
		return wire.Written{}, nil, reject(found)
	}
	data, err := json.Marshal(body)
	return written, data, err
}

func suggest(name string, fields []Field) string {
	var names []string
	for _, f := range fields {
		names = append(names, f.Name)
	}
	return validate.Suggest(name[:min(len(name), 40)], names)
}

// parse returns the JSON value for the texts that were sent, or says what is wrong with them.
func (f *Field) parse(texts []string) (value any, mistake string) {
	switch {
	case f.Type == "array":
		return texts, ""
	case len(texts) != 1:
		return nil, "is there twice"
	case f.Type == "boolean" && texts[0] != "true" && texts[0] != "false":
		return nil, "want true or false"
	case f.Type == "boolean":
		return texts[0] == "true", ""
	case f.Type == "integer":
		n, err := strconv.ParseUint(texts[0], 10, 64)
		if err != nil {
			return nil, "want a whole number"
		}
		return n, ""
	}
	return texts[0], ""
}

// splitVariables adds NAME=VALUE pairs to variables. As with -var, the last value of a name wins.
func splitVariables(pairs []string, variables map[string]string) (found validate.Mistakes) {
	for i, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" { // The text isn't shown, because it may be a secret.
			found = append(found, fmt.Sprintf("%s[%d]: want NAME=VALUE", variableField, i))
		}
		variables[name] = value
	}
	return found
}
