package lang

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// replaceFunc builds replace or regexreplace from its implementation.
func replaceFunc(replace func(text, search, by string) (string, error)) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{
			{Name: "string", Type: cty.String}, {Name: "search", Type: cty.String},
			{Name: "replacement", Type: cty.String},
		},
		Type: function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			out, err := replace(args[0].AsString(), args[1].AsString(), args[2].AsString())
			return cty.StringVal(out), err
		},
	})
}

// replace replaces each occurrence of search. A search string between slashes is a regular expression.
func (ev *evaluator) replace(text, search, by string) (string, error) {
	if len(search) > 1 && search[0] == '/' && search[len(search)-1] == '/' {
		return ev.replaceRegexp(text, search[1:len(search)-1], by)
	}
	if strings.Count(text, search)*len(by) > ev.lim.Value {
		return "", ev.tooLargeError()
	}
	return strings.ReplaceAll(text, search, by), nil
}

// replaceRegexp is Regexp.ReplaceAllString within Limits.Value. In by, $1 and ${name} stand for groups.
func (ev *evaluator) replaceRegexp(text, search, by string) (string, error) {
	pattern, err := regexp.Compile(search)
	if err != nil {
		return "", function.NewArgErrorf(1, "this is no regular expression: %s", err)
	}
	var out []byte
	done := 0
	for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
		out = append(out, text[done:match[0]]...)
		out = pattern.ExpandString(out, by, text, match)
		if done = match[1]; len(out) > ev.lim.Value {
			return "", ev.tooLargeError()
		}
	}
	return string(append(out, text[done:]...)), nil
}

// distinctFunc removes duplicates from a list, in linear time.
var distinctFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "list", Type: cty.List(cty.DynamicPseudoType)}},
	Type:   func(args []cty.Value) (cty.Type, error) { return args[0].Type(), nil },
	Impl: whenKnown(func(args []cty.Value, t cty.Type) (cty.Value, error) {
		seen := map[int][]cty.Value{}
		var kept []cty.Value
		for it := args[0].ElementIterator(); it.Next(); {
			_, v := it.Element()
			h := v.Hash()
			if !slices.ContainsFunc(seen[h], v.RawEquals) {
				seen[h], kept = append(seen[h], v), append(kept, v)
			}
		}
		if len(kept) == 0 {
			return cty.ListValEmpty(t.ElementType()), nil
		}
		return cty.ListVal(kept), nil
	}),
})

// lookupFunc returns the value of a key in a map, or else the default, which may be null.
var lookupFunc = function.New(&function.Spec{
	Params: []function.Parameter{anyParam("map"), {Name: "key", Type: cty.String}},
	VarParam: &function.Parameter{
		Name: "default", Type: cty.DynamicPseudoType, AllowNull: true, AllowUnknown: true, AllowDynamicType: true,
	},
	Type: func(args []cty.Value) (cty.Type, error) {
		if len(args) > 3 {
			return cty.NilType, fmt.Errorf("lookup has two or three arguments: map, key, default")
		}
		t := args[0].Type()
		switch {
		case t.IsMapType():
			return t.ElementType(), nil
		case !t.IsObjectType():
			return cty.NilType, function.NewArgErrorf(0, "wants a map or an object")
		case !args[1].IsKnown():
			return cty.DynamicPseudoType, nil
		case t.HasAttribute(args[1].AsString()):
			return t.AttributeType(args[1].AsString()), nil
		case len(args) == 3:
			return args[2].Type(), nil
		}
		return cty.NilType, function.NewArgErrorf(1, "there is no %q, and no default is given", args[1].AsString())
	},
	Impl: func(args []cty.Value, t cty.Type) (cty.Value, error) {
		key := args[1].AsString()
		switch from := args[0]; {
		case from.Type().IsObjectType():
			if from.Type().HasAttribute(key) {
				return from.GetAttr(key), nil
			}
		case from.HasIndex(args[1]).True():
			return from.Index(args[1]), nil
		}
		if len(args) < 3 {
			return cty.NilVal, function.NewArgErrorf(1, "there is no %q, and no default is given", key)
		}
		v, err := convert.Convert(args[2], t)
		if err != nil {
			return cty.NilVal, function.NewArgErrorf(2, "the default must be of the type of the map's elements: %s",
				err)
		}
		return v, nil
	},
})

// timeCmpFunc compares two timestamps and returns -1, 0 or 1.
var timeCmpFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "a", Type: cty.String}, {Name: "b", Type: cty.String}},
	Type:   function.StaticReturnType(cty.Number),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		var at [2]time.Time
		for i := range at {
			t, err := time.Parse(time.RFC3339, args[i].AsString())
			if err != nil {
				return cty.NilVal, function.NewArgErrorf(i, "wants a time such as 2026-01-31T09:00:00Z")
			}
			at[i] = t
		}
		return cty.NumberIntVal(int64(at[0].Compare(at[1]))), nil
	},
})

// isSensitiveFunc reports whether a value is marked as sensitive.
var isSensitiveFunc = function.New(&function.Spec{
	Params: markedParam,
	Type:   function.StaticReturnType(cty.Bool),
	Impl:   func(args []cty.Value, _ cty.Type) (cty.Value, error) { return cty.BoolVal(args[0].IsMarked()), nil },
})
