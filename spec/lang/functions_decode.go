package lang

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/novaplan/novaplan/internal/textfile"
)

// dataFile is a file whose text a function has returned.
type dataFile struct {
	name    string               // relative to the spec's folder
	decoded map[string]cty.Value // by the name of the function
}

// noteDataFile remembers the file that a text came from, so that warnings about the text can name it.
func (ev *evaluator) noteDataFile(name string, text cty.Value) {
	if ev.dataFiles[text.AsString()] != nil {
		return
	}
	if full := filepath.Join(ev.workDir, name); !filepath.IsAbs(expandHome(name)) {
		if relative, err := filepath.Rel(ev.dir, full); err == nil {
			name = relative
		}
	}
	ev.dataFiles[text.AsString()] = &dataFile{name: filepath.ToSlash(name), decoded: map[string]cty.Value{}}
}

// decoder decodes a text with the library's function, and lists the keys of its objects.
type decoder func(library function.Function, text string) (cty.Value, []writtenKey, error)

// decodeFunc returns the function of that name, which also warns of repeated keys. It decodes each file once.
func (ev *evaluator) decodeFunc(name string, library function.Function, decode decoder) function.Function {
	params := library.Params()
	params[0].AllowMarked = true
	return function.New(&function.Spec{
		Params: params,
		Type:   function.StaticReturnType(cty.DynamicPseudoType),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			text, marks := args[0].Unmark()
			file := ev.dataFiles[text.AsString()]
			if file != nil && hasKey(file.decoded, name) {
				return file.decoded[name].WithMarks(marks), nil
			}
			v, keys, err := decode(library, text.AsString())
			if err != nil && file != nil && !args[0].IsMarked() { // The path may be what is sensitive.
				return cty.NilVal, fmt.Errorf("in %s, %w", file.name, err)
			} else if err != nil {
				return cty.NilVal, err
			}
			if file != nil {
				file.decoded[name] = v
			}
			ev.checkDecodedKeys(keys, args[0], file)
			return v.WithMarks(marks), nil
		},
	})
}

// checkDecodedKeys warns of the repeated keys of a text, and notes where a file has its keys. file may be nil.
func (ev *evaluator) checkDecodedKeys(keys []writtenKey, text cty.Value, file *dataFile) {
	if ev.evaluating == nil {
		return
	}
	in := keySource{at: ev.evaluating.Range(), suffix: " of the decoded text", sensitive: text.IsMarked()}
	if node, ok := ev.evaluating.(hclsyntax.Node); ok {
		_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
			in.sensitive = in.sensitive || makesSensitive(n)
			return nil
		})
	}
	isNamed := file != nil && !text.IsMarked() // The path may be what is sensitive.
	for _, key := range keys {
		if places := ev.keyPlaces[key.name]; isNamed && len(places) < maxListedKeys {
			ev.keyPlaces[key.name] = append(places, fmt.Sprintf("%s:%d", file.name, key.line))
		}
	}
	repeated := slices.DeleteFunc(keys, func(key writtenKey) bool { return key.earlier == 0 })
	if isNamed && len(repeated) > 0 {
		at := hcl.Pos{Line: repeated[0].line, Column: 1}
		in.at, in.suffix = hcl.Range{Filename: file.name, Start: at, End: at}, ""
	}
	ev.warnRepeatedKeys(repeated, in)
}

// decodeJSON is the decoder of jsondecode.
func decodeJSON(library function.Function, text string) (cty.Value, []writtenKey, error) {
	if depthOfJSON(text) > maxDataDepth {
		return cty.NilVal, nil, errTooDeep
	}
	if err := textfile.CheckJSON(text); err != nil {
		return cty.NilVal, nil, err
	}
	keys := keysOfJSON(text)
	v, err := library.Call([]cty.Value{cty.StringVal(text)})
	if at := slices.IndexFunc(keys, func(key writtenKey) bool { return key.earlier > 0 }); err != nil && at >= 0 {
		err = fmt.Errorf("line %d repeats the key of line %d: %w", keys[at].line, keys[at].earlier, err)
	}
	return v, keys, err
}

// keysOfJSON lists the keys of the objects in a valid text.
func keysOfJSON(text string) (keys []writtenKey) {
	var open []linesByKey // the enclosing objects
	tokens, line, offset := json.NewDecoder(strings.NewReader(text)), 1, 0
	tokens.UseNumber()
	for {
		token, err := tokens.Token()
		if err != nil { // This is the end.
			return keys
		}
		end := int(tokens.InputOffset())
		line, offset = line+strings.Count(text[offset:end], "\n"), end
		switch name, isString := token.(string); {
		case token == json.Delim('{'):
			open = append(open, linesByKey{})
		case token == json.Delim('}'):
			open = open[:len(open)-1]
		case isString && len(open) > 0 && strings.HasPrefix(strings.TrimLeft(text[end:], " \t\r\n"), ":"):
			keys = append(keys, open[len(open)-1].add(cty.NormalizeString(name), line))
		}
	}
}
