package lang

import (
	"time"

	"github.com/hashicorp/hcl/v2"
)

// Parse parses native-syntax text that isn't a spec, such as a server's configuration, in the same way as
// spec files: invisible characters are ignored, and mistakes come with advice. The returned file can be used for
// snippets even after an error.
func Parse(name string, src []byte) (*hcl.File, hcl.Diagnostics) {
	lim := Limits{}.withDefaults()
	if exceeded := scanExact(src, lim); exceeded != nil {
		at := hcl.Range{
			Filename: name, Start: positionOf(src, exceeded.offset), End: positionOf(src, exceeded.offset+1),
		}
		return &hcl.File{Bytes: src}, hcl.Diagnostics{
			{Severity: hcl.DiagError, Summary: "Limit exceeded", Detail: exceeded.Error() + ".", Subject: &at},
		}
	}
	file, diags := nativeParser{name: name, lim: lim, noVariables: true}.parse(src)
	if diags.HasErrors() {
		return &hcl.File{Bytes: file.Bytes}, diags
	}
	return file, diags
}

// ParseDuration parses a duration in the syntax of specs: "30s", "1d12h". Its errors suggest a correction.
func ParseDuration(s string) (time.Duration, error) { return parseDuration(s) }
