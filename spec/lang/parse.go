package lang

import (
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// Parse reads a text in the native syntax that is no spec, such as a server's configuration, as files of a spec are
// read: what nobody sees in it doesn't matter, and mistakes are named with what to write instead. The returned file
// serves for snippets, with an error too.
func Parse(name string, src []byte) (*hcl.File, hcl.Diagnostics) {
	lim := Limits{}.withDefaults()
	if hit := scanExact(src, lim); hit != nil {
		at := hcl.Range{Filename: name, Start: positionOf(src, hit.offset), End: positionOf(src, hit.offset+1)}
		return &hcl.File{Bytes: src}, hcl.Diagnostics{
			{Severity: hcl.DiagError, Summary: "Limit exceeded", Detail: hit.Error() + ".", Subject: &at},
		}
	}
	file, diags := hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	if !diags.HasErrors() {
		return file, diags
	}
	m := newMender(name, src, file, diags, lim)
	m.noVariables = true
	m.mend()
	if m.file == nil || m.diags.HasErrors() {
		return &hcl.File{Bytes: m.source()}, m.diags
	}
	return &hcl.File{Body: m.file.Body, Bytes: m.source()}, m.diags
}

// ParseDuration reads a duration as specs have it: "30s", "1d12h". Its errors say what to write.
func ParseDuration(s string) (time.Duration, error) { return parseDuration(s) }
