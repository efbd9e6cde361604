package reconcile

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
)

// objectToUndoing returns a reason to wait if a commit would take back a revision that was applied over its branch,
// although it has the spec that the branch had before. Whoever edits a README doesn't mean that.
func objectToUndoing(p *plannedOffer) []string {
	from := p.provenance.OrNone()
	head, ok := p.before.RevisionByNumber(p.head())
	if !ok || from.Branch == "" || len(p.objections) > 0 || head.Overrides() != from.Source {
		return nil
	}
	last := head
	for ok && last.NewestProvenance().Source != from.Source {
		last, ok = p.before.RevisionByNumber(last.Base)
	}
	manifest, _, err := state.EncodeSpec(compatibleSpec(p.before, p.part()))
	if !ok || err != nil || manifest.Digest != last.Digest {
		return nil
	}
	return []string{fmt.Sprintf("revision %d was applied by %s from elsewhere, and no commit has changed the spec since",
		head.Number, head.By)}
}
