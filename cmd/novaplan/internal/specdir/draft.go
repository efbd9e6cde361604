package specdir

import (
	"bytes"
	"context"
	"unicode/utf16"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec/lang"
)

// CheckDraft returns the diagnostics of a folder that is open in an editor, with Overlay as its unsaved files. Their
// columns count UTF-16 code units. It evaluates in a child process, which ends with ctx, and contacts nobody: shared
// blocks are those of the folder's last plan.
func (l *Loader) CheckDraft(ctx context.Context, c *cli.Context, dir string) ([]lang.DiagnosticJSON, error) {
	opts, err := l.langOptions(c)
	if err != nil {
		return nil, err
	}
	req, err := newRequest(c, dir, opts, l.effectiveLimits())
	if err != nil {
		return nil, err
	}
	req.Draft, req.Trial, req.Unconfined, req.AllowUnset, req.Overlay = true, true, true, true, l.Overlay
	if err := req.setCatalog(ReadKeptCatalog(dir).Spec); err != nil {
		return nil, err
	}
	result, err := req.runChild(ctx)
	if err != nil {
		return nil, err
	}
	return result.Diagnostics.Diagnostics, nil
}

// draftResult is the child's answer to CheckDraft.
func (r *request) draftResult(folder *lang.Folder, diags hcl.Diagnostics) *Result {
	if !diags.HasErrors() && r.check != nil {
		diags = diags.Extend(r.check(folder))
	}
	document := lang.ToJSON(cli.LocalDiagnostics(folder, diags), nil)
	for _, d := range document.Diagnostics {
		if d.Range != nil && folder.Files[d.Range.Filename] != nil {
			text := folder.Files[d.Range.Filename].Bytes
			d.Range.Start.Column, d.Range.End.Column = utf16Column(text, d.Range.Start), utf16Column(text, d.Range.End)
		}
	}
	return &Result{Format: resultFormat, Diagnostics: document}
}

func utf16Column(text []byte, pos lang.PosJSON) int {
	before := text[:max(0, min(pos.Byte, len(text)))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return 1 + len(utf16.Encode(bytes.Runes(line)))
}
