package specdir

import (
	"fmt"
	"io"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
	"github.com/novaplan/novaplan/spec/whatif"
)

// A process that manages a fleet evaluates specs in a child, so that no expression can exhaust its memory or time. The
// child reads a request from standard input and writes a Result to standard output. Both are private pipes that carry
// secrets in plain text; only the parent has the key to seal them.

// resultFormat identifies a Result. Parent and child are the same binary, so there is only one version.
const resultFormat = "novaplan-evaluation/1"

// Result is the outcome of evaluating a folder in a child process.
type Result struct {
	Format      string               `json:"format"`
	Spec        *wire.Spec           `json:"spec,omitempty"` // nil if the diagnostics contain an error
	Diagnostics lang.DiagnosticsJSON `json:"diagnostics"`
	Text        string               `json:"text,omitempty"` // the diagnostics, formatted
	// Files holds the digests of the spec and variable files, by relative path. Reads holds those of all other files
	// that were read or tested for, by absolute path.
	Files map[string]watch.Sum `json:"files"`
	Reads map[string]watch.Sum `json:"reads,omitempty"`
	// Touched lists what was used of a followed commit; see lang.Folder.Touched.
	Touched []string `json:"touched,omitempty"`
	// Misnamed lists files that were evidently meant for the spec but are not read.
	Misnamed []lang.UnreadFile `json:"beside,omitempty"`
	// Inputs is set for a folder without mistakes.
	Inputs Inputs `json:"inputs,omitzero"`
	// Outcome describes the edit for Loader.Change. If a valid folder can't be edited, Obstacle gives the reason.
	Outcome  *whatif.Outcome `json:"outcome,omitempty"`
	Obstacle string          `json:"obstacle,omitempty"`
	// Stack is as far as the folder could be evaluated.
	Stack Stack `json:"stack,omitzero"`
	// NeedsCatalog means that nothing was evaluated, and that the parent is to try again with the catalog.
	NeedsCatalog bool `json:"needs_catalog,omitempty"`
}

// Print writes the diagnostics as text.
func (r *Result) Print(w io.Writer) { fmt.Fprint(w, escape.Trust(r.Text)) }

// FirstError returns the first mistake in one line, or "".
func (r *Result) FirstError() string {
	for _, d := range r.WireDiagnostics() {
		if d.Severity == wire.SeverityError {
			return strings.Join(strings.Fields(d.String()), " ")
		}
	}
	return ""
}

func limitExceeded(detail string) *Result {
	d := lang.DiagnosticJSON{Severity: "error", Summary: "Limit exceeded", Detail: detail}
	return &Result{
		Format: resultFormat, Text: fmt.Sprintf("Error: %s\n\n%s\n\n", d.Summary, d.Detail),
		Diagnostics: lang.DiagnosticsJSON{FormatVersion: "1.0", ErrorCount: 1, Diagnostics: []lang.DiagnosticJSON{d}},
	}
}
