package lang

import (
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// maxTrialLoads limits how often the spec is evaluated again to find the effect of an unread variable file.
const maxTrialLoads = 4

// checkUnreadVars checks a misnamed variable file, by evaluating the spec with it.
func (ld *loader) checkUnreadVars(f *Folder, n *misnamedFile, src []byte, readErr error) {
	if n.forVarFile && len(ld.opts.VarFiles) > 0 {
		return // The user chose a different -var-file.
	}
	b := UnreadFile{File: n.name, Rename: n.rename, Taken: ld.isNameTaken(n), Values: true, Chosen: n.forVarFile}
	used, lacking := false, false
	file, diags := parseUnread(n.name, src, ld.ev.lim)
	if file != nil && file.Body != nil {
		attrs, more := file.Body.JustAttributes()
		diags = append(diags, more...)
		for name := range attrs {
			v := ld.ev.variables[name]
			used, lacking = used || v != nil, lacking || v != nil && !v.given
		}
	}
	b.Unclear = n.certain && (readErr != nil || file == nil || diags.HasErrors())
	if used && !b.Unclear && ld.ev.errors == 0 && ld.trialLoads < maxTrialLoads {
		ld.trialLoads++
		ld.compareWithVars(f, &b)
	}
	lost := b.Unclear || len(b.Blocks)+len(b.Rebuilt) > 0
	if lost {
		f.unread = append(f.unread, b)
	}
	if n.certain && !b.Taken || !n.forVarFile && (lost || lacking) {
		ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: b.warningText()})
	}
}

// compareWithVars loads the folder with the variable file b, and notes in b which blocks appear and which images
// change.
func (ld *loader) compareWithVars(f *Folder, b *UnreadFile) {
	opts := ld.opts
	opts.extraVarFile = b.File
	with, diags := Load(ld.ev.ctx, ld.dir, opts)
	if diags.HasErrors() {
		b.Unclear = b.Rename == intendedFileName(b.File)
		return
	}
	here := map[spec.Address]bool{}
	for h := range f.Spec.Heads() {
		here[h.Address] = true
	}
	for h := range with.Spec.Heads() {
		if !here[h.Address] {
			b.Blocks = append(b.Blocks, h.Address)
		}
	}
	now, then := spec.NewIndex(f.ev.withCatalog(f.Spec)), spec.NewIndex(with.ev.withCatalog(with.Spec))
	for _, i := range with.Spec.Instances {
		if old := now.Instances[i.Address]; old != nil && !sameImage(now.Images[old.Image], then.Images[i.Image]) {
			b.Rebuilt = append(b.Rebuilt, i.Address)
		}
	}
	slices.Sort(b.Rebuilt)
}

func sameImage(a, b *spec.Image) bool {
	return a == b || a != nil && b != nil && spec.SameWording(a.Wording(), b.Wording())
}
