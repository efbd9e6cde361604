package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/textdiff"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// Difference returns the blocks that differ between two specs, sorted by address.
func Difference(from, to *spec.Spec) []wire.BlockDiff {
	all := []wire.BlockDiff{}
	for _, b := range specdiff.Compare(from, to) {
		d := wire.BlockDiff{Address: string(b.Address), Change: b.Change()}
		if d.Change == "changed" {
			for _, e := range b.Edits() {
				d.Attributes = append(d.Attributes, wire.Attribute(e))
			}
		}
		if d.Change != "changed" || len(d.Attributes) > 0 {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b wire.BlockDiff) int { return cmp.Compare(a.Address, b.Address) })
	return all
}

// compareTexts compares the attributes of several lines by line.
func compareTexts(attributes []wire.Attribute) (texts []wire.TextDiff) {
	for _, a := range attributes {
		if strings.Contains(a.Old, "\n") || strings.Contains(a.New, "\n") {
			if lines := textdiff.Lines(a.Old, a.New); len(lines) > 0 {
				texts = append(texts, wire.TextDiff{Name: a.Name, Lines: lines})
			}
		}
	}
	return texts
}
