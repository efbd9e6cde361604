package lang

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hashicorp/hcl/v2"
)

// locateJSONMistake corrects the result of a JSON file that doesn't parse. HCL's parser skips ahead after some mistakes,
// and then blames other lines. In that case the file counts as empty, and its first mistake is reported where it is.
func locateJSONMistake(name string, src []byte, f *hcl.File, diags hcl.Diagnostics) (*hcl.File, hcl.Diagnostics) {
	mistake, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(src, new(json.RawMessage)))
	if !ok || mistake.Offset < 1 || int(mistake.Offset) >= len(src) {
		return f, diags
	}
	before := src[:mistake.Offset-1]
	start := hcl.Pos{Byte: len(before), Line: bytes.Count(before, []byte("\n")) + 1,
		Column: len(bytes.Runes(before[bytes.LastIndexByte(before, '\n')+1:])) + 1}
	// A comma too many is at the end of the last line before the mistake.
	last := bytes.Count(bytes.TrimRight(before, " \t\r\n"), []byte("\n")) + 1
	if slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool {
		return d.Subject != nil && d.Subject.Start.Line >= last && d.Subject.Start.Line <= start.Line
	}) {
		return f, diags
	}
	end := hcl.Pos{Byte: start.Byte + 1, Line: start.Line, Column: start.Column + 1}
	return &hcl.File{Body: hcl.EmptyBody(), Bytes: src}, hcl.Diagnostics{{
		Severity: hcl.DiagError, Summary: "Invalid JSON", Detail: "Here is an " + mistake.Error() + ".",
		Subject: &hcl.Range{Filename: name, Start: start, End: end},
	}}
}
