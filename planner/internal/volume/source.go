package volume

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// describeSource names what a volume is filled from, or returns "" if it is created empty.
func describeSource(v *spec.Volume) string {
	from := string(cmp.Or(v.Image, v.CopyOf()))
	if v.HasFile() {
		from = new(v.File()).FileName()
	}
	if v.Disk == "" || from == "" {
		return from
	}
	return fmt.Sprintf("disk %s of %s", v.Disk, from)
}

// warnSourceEdited warns if an existing volume is given another source or disk, which doesn't fill it.
func (l *Ledger) warnSourceEdited(v *entry) {
	was := l.given.Base().Index.Volumes[v.want.Address]
	if _, exists := l.given.State.Volumes.Get(string(v.want.Address)); !exists || was == nil ||
		describeSource(v.want) == "" || was.Disk == v.want.Disk && was.CopyOf() == v.want.CopyOf() &&
		spec.SameSource(cmp.Or(was.Written, was.Location), cmp.Or(v.want.Written, v.want.Location)) &&
		(v.want.Image == "" || images.Same(l.given, was.Image, v.want.Image)) {
		return
	}
	l.draft.Warn(plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source,
		Summary: fmt.Sprintf("%s exists and keeps its data: it is not filled from %s",
			v.want.Address, describeSource(v.want)),
		Detail: []string{"A volume is filled only when it is created. To import that disk, write a new volume block."}})
}

// skipsSource reports whether a new volume is created empty although it has or had a source, because a restore is about
// to overwrite it. The file is probably long gone.
func (l *Ledger) skipsSource(v *entry) bool {
	a := v.want.Address
	if v.want.Image+v.want.CopyOf() != "" || !v.want.DescribesFile() && v.want.Disk == "" {
		return false
	}
	return v.awaitsRestore || l.given.AwaitsRestore(a)
}

// checkWithoutSource refuses to create an empty volume whose block still describes a source. It warns if the block has
// lost its source altogether, which is harmless only while the volume exists.
func (l *Ledger) checkWithoutSource(want *spec.Volume) {
	m := plan.Message{Code: plan.CodeVolume, Address: want.Address, Source: want.Source}
	switch was := l.given.Base().Index.Volumes[want.Address]; {
	case describeSource(want) != "":
	case want.Disk != "" || want.DescribesFile():
		m.Summary = fmt.Sprintf("%s doesn't exist, and its block has no source or image to fill it from", want.Address)
		m.Detail = []string{"Write one. For an empty volume, remove disk, format, compression and checksum."}
		m.Blocks = true
		l.draft.Fail(m)
	case was != nil && was.HasFile():
		m.Summary = fmt.Sprintf("%s doesn't exist, and is created empty: its block no longer has the source %s",
			want.Address, new(was.File()).FileName())
		m.Detail = []string{"If it is to have that data, put the line back, and keep the file until the volume exists."}
		l.draft.Warn(m)
	}
}

// warnOfRefill says that a new volume gets the old content of its source in place of an earlier volume's data, and
// marks its line so that only a person can approve it. lives counts the earlier attempts to create it, but not those
// in a lost fleet.
func (l *Ledger) warnOfRefill(want *spec.Volume, lives uint32, ch *plan.Change) {
	if !want.HasFile() || l.given.Options.RestoreAll == nil && (lives == 0 || l.countFailures(want.Address) >= lives) {
		return
	}
	ch.Anew = true
	l.draft.Warn(plan.Message{Code: plan.CodeVolume, Address: want.Address, Source: want.Source,
		Summary: fmt.Sprintf("%s is filled again from %s: whatever a guest wrote to the earlier volume is not in it",
			want.Address, describeSource(want)),
		Detail: []string{fmt.Sprintf("If you need that data, don't apply: look for it with %s and %s.",
			advise.Command("trash list"), advise.Command("backup list"))}})
}

// countFailures counts the imports of a volume that the record remembers to have ended without one.
func (l *Ledger) countFailures(a spec.Address) uint32 {
	if l.failures == nil {
		l.failures = map[spec.Address]map[uint32]bool{}
		for _, op := range l.given.State.Operations.All() {
			if op.Action != state.CreateVolume || !op.Phase.Final() {
				continue
			}
			v := op.Volume
			if l.failures[v.Address] == nil {
				l.failures[v.Address] = map[uint32]bool{}
			}
			// An operation that never began leaves its incarnation to the next. A failed undelete is no failed import.
			failed, isKnown := l.failures[v.Address][v.Incarnation]
			l.failures[v.Address][v.Incarnation] = (failed || !isKnown) && op.Phase != state.Done &&
				op.Kind == state.FromImage
		}
	}
	lives, _ := l.given.State.Lives.Get(string(a))
	var n uint32
	for n < lives && l.failures[a][n+1] {
		n++
	}
	return n
}
