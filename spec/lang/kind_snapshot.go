package lang

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// snapshotTable describes snapshot blocks. A reference to a snapshot evaluates to an image.
var snapshotTable = (&table[spec.Snapshot]{
	kindName: "snapshot",
	doc: "An image of an instance's root disk, taken when the block is first applied and kept as long as " +
		"the block exists.",
	fields: []field[spec.Snapshot]{
		nameField(func(s *spec.Snapshot) *string { return &s.Name }),
		addressOnly(newField("instance", "address of an instance", setSnapshotInstance)).
			mandatory().withDoc("the source instance, which may be removed afterwards"),
	},
	newValue:    func(b *block) spec.Snapshot { return spec.Snapshot{Source: b.source()} },
	setIdentity: func(s *spec.Snapshot, a spec.Address, name string) { s.Address, s.Name = a, orDefault(s.Name, name) },
	typ:         imageType,
	value: func(ev *evaluator, s *spec.Snapshot) cty.Value {
		image := s.Image()
		return imageValue(ev, &image)
	},
}).build("snapshot")

// setSnapshotInstance reads the address of the source instance. A literal address needn't exist, because a snapshot
// outlives its instance. An address with a computed index must exist.
func setSnapshotInstance(a *arg, s *spec.Snapshot) {
	if _, diags := hcl.AbsTraversalForExpr(a.expr); diags.HasErrors() {
		targets, ok := a.ev.resolveInstances(a, a.expr)
		switch a.failed = !ok; {
		case ok && len(targets) != 1:
			a.fail("Invalid address", "A snapshot is made of an instance, this is a module.")
		case ok:
			s.Instance = targets[0].address()
		}
		return
	}
	address, ok := a.ev.literalAddress(a.expr, "instance")
	switch {
	case !ok:
		a.failed = true
	case address.Kind() != "instance":
		a.fail("Invalid address", "A snapshot is made of an instance, this is a %s.", address.Kind())
	default:
		s.Instance = address
	}
}
