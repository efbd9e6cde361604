package specdir

import (
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// A spec that nobody watches over is evaluated by a child process: no expression in it, however it was meant, may
// take the memory or the time of what keeps the fleet. The child reads a request on its standard input and writes
// one document on its standard output. Both are pipes that nobody else has; the secrets in them are plain, and are
// sealed by the parent, which alone has the key.

// resultFormat is the format of an evaluation. Parent and child are one binary, so there is only one.
const resultFormat = "novaplan-evaluation/1"

// Result is what became of a folder.
type Result struct {
	Format      string               `json:"format"`
	Spec        *wire.Spec           `json:"spec,omitempty"` // nil with an error among the diagnostics
	Diagnostics lang.DiagnosticsJSON `json:"diagnostics"`
	Text        string               `json:"text,omitempty"` // the diagnostics as people read them
	// Files are the digests of the spec and values files that were evaluated, by path in the folder; Reads those of
	// whatever else was read or looked for, by absolute path.
	Files map[string]watch.Sum `json:"files"`
	Reads map[string]watch.Sum `json:"reads,omitempty"`
	// Misnamed are the files that were surely meant and aren't read.
	Misnamed []lang.Beside `json:"beside,omitempty"`
}

// Print writes the diagnostics as text.
func (e *Result) Print(w io.Writer) { fmt.Fprint(w, escape.Trust(e.Text)) }

func limitExceeded(detail string) *Result {
	d := lang.DiagnosticJSON{Severity: "error", Summary: "Limit exceeded", Detail: detail}
	return &Result{
		Format: resultFormat, Text: fmt.Sprintf("Error: %s\n\n%s\n\n", d.Summary, d.Detail),
		Diagnostics: lang.DiagnosticsJSON{FormatVersion: "1.0", ErrorCount: 1, Diagnostics: []lang.DiagnosticJSON{d}},
	}
}
