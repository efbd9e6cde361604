package wire

import (
	"encoding/json"
	"fmt"
)

// Written is a spec as people write it, which the server evaluates. It is an alternative to a request's Spec.
type Written struct {
	// Files holds the text of each file of a spec folder, by its relative path with slashes.
	Files map[string]string `json:"files,omitzero" doc:"the files of a spec folder: relative path to text"`
	// Blocks is the content of one more file, BlocksFile.
	Blocks json.RawMessage `json:"blocks,omitzero" doc:"an object in the spec's JSON syntax, as in a .np.json file"`
	// Variables holds values as -var takes them: a list or a map is written as an expression.
	Variables map[string]string `json:"variables,omitzero" doc:"values of variables, each as -var takes it"`
}

// BlocksFile is the name by which diagnostics refer to Written.Blocks.
const BlocksFile = "blocks.np.json"

// IsSet reports whether a request has any part of a written spec.
func (w *Written) IsSet() bool { return w.Files != nil || w.Blocks != nil || w.Variables != nil }

// Diagnostic is a mistake in a written spec, or a warning about it.
type Diagnostic struct {
	Severity string `json:"severity" enum:"error,warning"`
	Summary  string `json:"summary"`
	Detail   string `json:"detail,omitempty"`
	File     string `json:"file,omitempty" doc:"absent if it is about the spec as a whole"`
	Line     int    `json:"line,omitempty" doc:"from 1"`
	Column   int    `json:"column,omitempty" doc:"from 1"`
	Snippet  string `json:"snippet,omitempty" doc:"the text of the line"`
}

// The values of Diagnostic.Severity.
const (
	SeverityError   = "error"
	SeverityWarning = "warning"
)

// String formats the diagnostic as compilers do.
func (d Diagnostic) String() string {
	text := d.Severity + ": " + d.Summary
	if d.Detail != "" {
		text += ": " + d.Detail
	}
	if d.File == "" {
		return text
	}
	return fmt.Sprintf("%s:%d: %s", d.File, d.Line, text)
}
