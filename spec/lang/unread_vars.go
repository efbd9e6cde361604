package lang

import (
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// mostValueFiles is how many files the spec is evaluated with once more, to see what they would change.
const mostValueFiles = 4

// valuesBeside looks at a file with values of variables. What it holds is told by what the spec would say with it.
func (ld *loader) valuesBeside(f *Folder, n *nearby, src []byte, readable bool) {
	if n.chosen && len(ld.opts.VarFiles) > 0 {
		return // another one was chosen
	}
	b := Beside{File: n.name, Rename: n.rename, Taken: ld.taken(n), Values: true, Chosen: n.chosen}
	used, lacking := false, false
	file, diags := parseBeside(n.name, src, ld.ev.lim)
	if file != nil && file.Body != nil {
		attrs, more := file.Body.JustAttributes()
		diags = append(diags, more...)
		for name := range attrs {
			v := ld.ev.variables[name]
			used, lacking = used || v != nil, lacking || v != nil && !v.given
		}
	}
	b.Unclear = n.sure && (!readable || file == nil || diags.HasErrors())
	if used && !b.Unclear && ld.ev.errors == 0 && ld.tried < mostValueFiles {
		ld.tried++
		ld.compareWith(f, &b)
	}
	lost := b.Unclear || len(b.Blocks)+len(b.Rebuilt) > 0
	if lost {
		f.beside = append(f.beside, b)
	}
	if n.sure && !b.Taken || !n.chosen && (lost || lacking) {
		ld.ev.add(&hcl.Diagnostic{Severity: hcl.DiagWarning, Summary: "File not read", Detail: b.text()})
	}
}

// compareWith finds out what there is with a file of values and isn't without it.
func (ld *loader) compareWith(f *Folder, b *Beside) {
	opts := ld.opts
	opts.also = b.File
	with, diags := Load(ld.ev.ctx, ld.dir, opts)
	if diags.HasErrors() {
		b.Unclear = b.Rename == meantAs(b.File)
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
	now, then := spec.NewIndex(f.Spec), spec.NewIndex(with.Spec)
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
