package lang

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/hashicorp/go-cty-funcs/cidr"
	"github.com/hashicorp/go-cty-funcs/collection"
	"github.com/hashicorp/go-cty-funcs/crypto"
	"github.com/hashicorp/go-cty-funcs/encoding"
	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	yaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// statelessFunctions lists the functions that need neither the folder nor its limits.
var statelessFunctions = map[string]function.Function{
	"abs":                    stdlib.AbsoluteFunc,
	"alltrue":                allTrueFunc,
	"anytrue":                anyTrueFunc,
	"base64decode":           encoding.Base64DecodeFunc,
	"base64encode":           encoding.Base64EncodeFunc,
	"base64gzip":             base64GzipFunc,
	"base64sha256":           base64Sha256Func,
	"base64sha512":           base64Sha512Func,
	"can":                    tryfunc.CanFunc,
	"ceil":                   stdlib.CeilFunc,
	"chomp":                  stdlib.ChompFunc,
	"chunklist":              stdlib.ChunklistFunc,
	"cidrhost":               cidr.HostFunc,
	"cidrnetmask":            cidr.NetmaskFunc,
	"cidrsubnet":             cidr.SubnetFunc,
	"cidrsubnets":            cidr.SubnetsFunc,
	"coalesce":               collection.CoalesceFunc,
	"coalescelist":           stdlib.CoalesceListFunc,
	"compact":                stdlib.CompactFunc,
	"contains":               stdlib.ContainsFunc,
	"csvdecode":              csvDecodeFunc,
	"distinct":               distinctFunc,
	"element":                stdlib.ElementFunc,
	"endswith":               endsWithFunc,
	"flatten":                stdlib.FlattenFunc,
	"floor":                  stdlib.FloorFunc,
	"formatdate":             stdlib.FormatDateFunc,
	"indent":                 stdlib.IndentFunc,
	"index":                  indexFunc,
	"int":                    stdlib.IntFunc,
	"issensitive":            isSensitiveFunc,
	"join":                   stdlib.JoinFunc,
	"jsonencode":             stdlib.JSONEncodeFunc,
	"keys":                   stdlib.KeysFunc,
	"length":                 lengthFunc,
	"log":                    stdlib.LogFunc,
	"lookup":                 lookupFunc,
	"lower":                  stdlib.LowerFunc,
	"matchkeys":              matchKeysFunc,
	"max":                    stdlib.MaxFunc,
	"md5":                    crypto.Md5Func,
	"merge":                  stdlib.MergeFunc,
	"min":                    stdlib.MinFunc,
	"nonsensitive":           nonsensitiveFunc,
	"one":                    oneFunc,
	"parseint":               stdlib.ParseIntFunc,
	"pow":                    stdlib.PowFunc,
	"regex":                  stdlib.RegexFunc,
	"regexall":               stdlib.RegexAllFunc,
	"reverse":                stdlib.ReverseListFunc,
	"sensitive":              sensitiveFunc,
	"setintersection":        stdlib.SetIntersectionFunc,
	"setsubtract":            stdlib.SetSubtractFunc,
	"setsymmetricdifference": stdlib.SetSymmetricDifferenceFunc,
	"setunion":               stdlib.SetUnionFunc,
	"sha1":                   crypto.Sha1Func,
	"sha256":                 crypto.Sha256Func,
	"sha512":                 crypto.Sha512Func,
	"signum":                 stdlib.SignumFunc,
	"slice":                  stdlib.SliceFunc,
	"sort":                   stdlib.SortFunc,
	"split":                  stdlib.SplitFunc,
	"startswith":             startsWithFunc,
	"strcontains":            strContainsFunc,
	"strlen":                 stdlib.StrlenFunc,
	"strrev":                 stdlib.ReverseFunc,
	"substr":                 stdlib.SubstrFunc,
	"sum":                    sumFunc,
	"textencodebase64":       textEncodeFunc,
	"timeadd":                stdlib.TimeAddFunc,
	"timecmp":                timeCmpFunc,
	"title":                  stdlib.TitleFunc,
	"tobool":                 conversionFunc(cty.Bool),
	"tolist":                 conversionFunc(cty.List(cty.DynamicPseudoType)),
	"tomap":                  conversionFunc(cty.Map(cty.DynamicPseudoType)),
	"tonumber":               conversionFunc(cty.Number),
	"toset":                  conversionFunc(cty.Set(cty.DynamicPseudoType)),
	"tostring":               conversionFunc(cty.String),
	"transpose":              transposeFunc,
	"trim":                   stdlib.TrimFunc,
	"trimprefix":             stdlib.TrimPrefixFunc,
	"trimspace":              stdlib.TrimSpaceFunc,
	"trimsuffix":             stdlib.TrimSuffixFunc,
	"try":                    tryfunc.TryFunc,
	"upper":                  stdlib.UpperFunc,
	"urldecode":              urlDecodeFunc,
	"urlencode":              encoding.URLEncodeFunc,
	"values":                 stdlib.ValuesFunc,
	"yamlencode":             yaml.YAMLEncodeFunc,
	"zipmap":                 stdlib.ZipmapFunc,
}

// functions returns every function of the language. Their names and meanings are Terraform's.
func (ev *evaluator) functions() map[string]function.Function {
	fs := map[string]function.Function{
		"concat":       ev.concatFunc(),
		"format":       ev.limitFormat(stdlib.FormatFunc),
		"formatlist":   ev.limitFormat(stdlib.FormatListFunc),
		"jsondecode":   stdlib.JSONDecodeFunc,
		"range":        ev.rangeFunc(),
		"regexreplace": replaceFunc(ev.replaceRegexp),
		"replace":      replaceFunc(ev.replace),
		"setproduct":   ev.setProductFunc(),
		"yamldecode":   yaml.YAMLDecodeFunc,
	}
	maps.Copy(fs, statelessFunctions)
	maps.Copy(fs, ev.fileFunctions())
	for name, reason := range refusedFunctions {
		fs[name] = refusedFunc(name, reason)
	}
	for name, f := range fs {
		fs[name] = acceptTuples(f)
	}
	ev.limitGrowth(fs)
	for name, decode := range map[string]decoder{"jsondecode": decodeJSON, "yamldecode": decodeYAML} {
		fs[name] = ev.decodeFunc(name, fs[name], decode)
	}
	return fs
}

// acceptTuples wraps f so that it converts tuple arguments to lists itself, using tupleToList. A for expression yields
// a tuple, and HCL's own conversion takes quadratic time.
func acceptTuples(f function.Function) function.Function {
	params, rest := slices.Clone(f.Params()), f.VarParam()
	want := make([]cty.Type, len(params))
	for i := range params {
		want[i], params[i] = relaxListParam(params[i])
	}
	var more cty.Type
	if rest != nil {
		var p function.Parameter
		more, p = relaxListParam(*rest)
		rest = &p
	}
	if more == cty.NilType && !slices.ContainsFunc(want, func(t cty.Type) bool { return t != cty.NilType }) {
		return f
	}
	converted := func(args []cty.Value) ([]cty.Value, error) {
		out := slices.Clone(args)
		for i, v := range args {
			t := more
			if i < len(want) {
				t = want[i]
			}
			if t == cty.NilType {
				continue
			}
			list, err := convert.Convert(tupleToList(v), t)
			if err != nil {
				return nil, function.NewArgError(i, err)
			}
			out[i] = list
		}
		return out, nil
	}
	return function.New(&function.Spec{
		Params: params, VarParam: rest,
		Type: func(args []cty.Value) (cty.Type, error) {
			args, err := converted(args)
			if err != nil {
				return cty.NilType, err
			}
			return f.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			args, err := converted(args)
			if err != nil {
				return cty.NilVal, err
			}
			return f.Call(args)
		},
	})
}

// relaxListParam returns the type of a list parameter, and the parameter changed to accept any type. Other parameters
// are returned unchanged, with NilType.
func relaxListParam(p function.Parameter) (cty.Type, function.Parameter) {
	want := p.Type
	if !want.IsListType() {
		return cty.NilType, p
	}
	p.Type, p.AllowDynamicType = cty.DynamicPseudoType, true
	return want, p
}

// refusedFunctions maps Terraform's nondeterministic functions to the reason why they are refused.
var refusedFunctions = map[string]string{
	"timestamp":     "its value would differ in every plan, so that no plan could ever be empty; write the time down",
	"plantimestamp": "its value would differ in every plan, so that no plan could ever be empty; write the time down",
	"uuid": "its value would differ in every plan, so that no plan could ever be empty; " +
		"identity is the address here",
	"uuidv5":  "identity is the address here; write the UUID down if a guest needs one",
	"bcrypt":  "its value would differ in every plan; write the hash down",
	"abspath": "it depends on where the folder is on this machine; paths are relative to the folder here",
}

func refusedFunc(name, reason string) function.Function {
	fail := func([]cty.Value) error { return fmt.Errorf("%s() isn't available: %s", name, reason) }
	return function.New(&function.Spec{
		VarParam: &function.Parameter{
			Name: "args", Type: cty.DynamicPseudoType, AllowNull: true, AllowUnknown: true, AllowDynamicType: true,
		},
		Type: func(args []cty.Value) (cty.Type, error) { return cty.String, fail(args) },
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return cty.NilVal, fail(args) },
	})
}

// withArgCheck wraps f so that check runs on the arguments first.
func withArgCheck(f function.Function, check func(args []cty.Value) error) function.Function {
	s := &function.Spec{Params: f.Params(), VarParam: f.VarParam()}
	s.Type = func(args []cty.Value) (cty.Type, error) {
		if err := check(args); err != nil {
			return cty.NilType, err
		}
		return f.ReturnTypeForValues(args)
	}
	s.Impl = func(args []cty.Value, _ cty.Type) (cty.Value, error) { return f.Call(args) }
	return function.New(s)
}

// limitFormat refuses widths that would fill the memory.
func (ev *evaluator) limitFormat(f function.Function) function.Function {
	return withArgCheck(f, func(args []cty.Value) error {
		if len(args) == 0 || !args[0].IsKnown() || args[0].IsNull() || args[0].Type() != cty.String {
			return nil
		}
		digits := 0
		for _, r := range args[0].AsString() {
			if digits++; r < '0' || r > '9' {
				digits = 0
			}
			if digits > 5 && strings.Contains(args[0].AsString(), "%") {
				return fmt.Errorf("a width in a format is limited to 5 digits")
			}
		}
		return nil
	})
}

// rangeFunc is Terraform's range, with the folder's limit in place of 1,024.
func (ev *evaluator) rangeFunc() function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Name: "params", Type: cty.Number},
		Type:     function.StaticReturnType(cty.List(cty.Number)),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			start, end, step := new(big.Float), new(big.Float), big.NewFloat(1)
			switch len(args) {
			case 1:
				end = args[0].AsBigFloat()
			case 2, 3:
				start, end = args[0].AsBigFloat(), args[1].AsBigFloat()
			default:
				return cty.NilVal,
					fmt.Errorf("range has one, two or three arguments: end; start, end; start, end, step")
			}
			if len(args) == 3 {
				step = args[2].AsBigFloat()
			} else if end.Cmp(start) < 0 {
				step = big.NewFloat(-1)
			}
			return ev.makeRange(start, end, step)
		},
	})
}

func (ev *evaluator) makeRange(start, end, step *big.Float) (cty.Value, error) {
	if step.Sign() == 0 || start.IsInf() || end.IsInf() {
		return cty.NilVal, fmt.Errorf("range with these arguments has no end")
	}
	if step.Sign() > 0 && end.Cmp(start) < 0 || step.Sign() < 0 && end.Cmp(start) > 0 {
		return cty.NilVal, fmt.Errorf("range never arrives: the step goes away from the end")
	}
	var vals []cty.Value
	for n := start; step.Sign() > 0 && n.Cmp(end) < 0 ||
		step.Sign() < 0 && n.Cmp(end) > 0; n = new(big.Float).Add(n, step) {
		if len(vals) == ev.lim.Elements {
			return cty.NilVal, fmt.Errorf("range is limited to %d elements", ev.lim.Elements)
		}
		if err := ev.spendStep(); err != nil {
			return cty.NilVal, err
		}
		vals = append(vals, cty.NumberVal(n))
	}
	if len(vals) == 0 {
		return cty.ListValEmpty(cty.Number), nil
	}
	return cty.ListVal(vals), nil
}

// setProductFunc limits the product before it is made.
func (ev *evaluator) setProductFunc() function.Function {
	return withArgCheck(stdlib.SetProductFunc, func(args []cty.Value) error {
		total := 1
		for _, a := range args {
			if !a.IsKnown() || a.IsNull() || !a.CanIterateElements() {
				return nil
			}
			if total *= max(1, a.LengthInt()); total > ev.lim.Elements {
				return fmt.Errorf("setproduct is limited to %d elements", ev.lim.Elements)
			}
		}
		return nil
	})
}

// conversionFunc returns a conversion function such as tostring.
func conversionFunc(want cty.Type) function.Function {
	return function.New(&function.Spec{
		Params: []function.Parameter{
			{Name: "v", Type: cty.DynamicPseudoType, AllowNull: true, AllowMarked: true, AllowDynamicType: true,
				AllowUnknown: true},
		},
		Type: func(args []cty.Value) (cty.Type, error) {
			got := args[0].Type()
			if got.Equals(want) || got == cty.DynamicPseudoType {
				return want, nil
			}
			if v, err := convertCells(tupleToList(args[0]), want); err == nil {
				return v.Type(), nil
			}
			if got == cty.String && want == cty.Bool {
				return cty.NilType, function.NewArgErrorf(0, "cannot convert this to bool: "+compareAdvice, "VALUE")
			}
			return cty.NilType, function.NewArgErrorf(0, "cannot convert %s to %s",
				got.FriendlyName(), want.FriendlyNameForConstraint())
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			v, err := convertCells(tupleToList(args[0]), want)
			if err != nil {
				return cty.NilVal, function.NewArgErrorf(0, "cannot convert to %s", want.FriendlyNameForConstraint())
			}
			return v, nil
		},
	})
}

// tupleToList converts a tuple whose elements all have one type to a list. cty would compare every pair of element
// types, which takes seconds for ten thousand host names.
func tupleToList(v cty.Value) cty.Value {
	t := v.Type()
	if !t.IsTupleType() || t.Length() == 0 || v.IsNull() || !v.IsKnown() || v.IsMarked() {
		return v
	}
	types := t.TupleElementTypes()
	for _, e := range types[1:] {
		if !e.Equals(types[0]) {
			return v
		}
	}
	return cty.ListVal(v.AsValueSlice())
}
