package lang

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// snapshotTable describes snapshot blocks. A reference to a snapshot evaluates to an image.
var snapshotTable = (&table[spec.Snapshot]{
	kindName: "snapshot",
	doc: "An image of an instance's root disk, or the state of all its disks or of a volume. It is taken when the " +
		"block is first applied, and kept as long as the block exists.",
	fields: []field[spec.Snapshot]{
		nameField(func(s *spec.Snapshot) *string { return &s.Name }),
		addressOnly(newField("instance", "address of an instance", setSnapshotInstance)).
			withDoc("the source instance, which may be removed afterwards"),
		boolField("all_disks", func(s *spec.Snapshot) *bool { return &s.AllDisks }).withDefaultDoc("false").
			withDoc("takes all of the instance's disks and volumes at one instant"),
		sourceField("volume", "volume", func(s *spec.Snapshot) *spec.Address { return &s.Volume }).
			withDoc("the source volume, instead of an instance"),
	},
	check:       (*checker).checkSnapshot,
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
		a.failed = !ok
		switch {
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

// sourceField reads the address of a block that is copied once. Like a snapshot's instance, it may be gone later.
func sourceField[T any](name, kind string, at func(*T) *spec.Address) field[T] {
	return addressOnly(newField(name, "address of "+withArticle(kind), func(a *arg, dst *T) {
		t, diags := hcl.AbsTraversalForExpr(a.expr)
		switch {
		case diags.HasErrors():
			found, ok := a.ev.resolveAddress(a, a.expr, kind)
			a.failed = !ok
			if ok {
				*at(dst) = found.address()
			}
		case t.RootName() != "null":
			address, ok := a.ev.literalAddress(a.expr, name)
			a.failed = !ok
			if ok && address.Kind() != kind {
				a.fail("Invalid address", "%s wants %s, this is %s.", name, withArticle(kind), withArticle(address.Kind()))
			} else {
				*at(dst) = address
			}
		}
	}))
}

func (c *checker) checkSnapshot(s *spec.Snapshot) {
	switch {
	case s.Of() == "":
		c.fail("instance", "Missing source", "Say what it is of: instance = instance.NAME, or volume = volume.NAME.")
	case s.Volume != "" && s.Instance != "":
		c.fail("volume", "Conflicting sources",
			"A snapshot is of an instance or of a volume. all_disks = true takes an instance with its volumes.")
	case s.Volume != "" && s.AllDisks:
		c.fail("all_disks", "Invalid value for all_disks", "A volume is one disk. Leave all_disks out.")
	}
}

// checkVolumeSource refuses a volume with several sources.
func (c *checker) checkVolumeSource(v *spec.Volume) {
	const one = "A volume is filled from one of image, snapshot and source_volume. Leave the others out."
	switch {
	case v.SourceVolume != "" && v.Image+v.Snapshot != "":
		c.fail("source_volume", "Conflicting sources", one)
	case v.Snapshot != "" && v.Image != "":
		c.fail("snapshot", "Conflicting sources", one)
	case v.SourceVolume != "" && v.Disk != "":
		c.fail("disk", "Invalid value for disk", "A volume is one disk. Leave disk out.")
	}
}
