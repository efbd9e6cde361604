package reconcile

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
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
	manifest, _, err := state.EncodeSpec(state.Storable(p.part(), p.before.Level))
	// The digests of one commit differ between members' data folders, and by what has been sealed since.
	if !ok || err != nil || manifest.Digest != last.Digest && !isOfCommit(last, p.Commit) {
		return nil
	}
	return []string{fmt.Sprintf(
		"revision %d was applied by %s from elsewhere, and no commit has changed the spec since", head.Number, head.By)}
}

// objectToSameCommit returns a reason to wait if a commit that is wholly in force would now harm guests. Its spec then
// differs by what nobody has reviewed, such as a variable of the server or the folder that the files are read from.
func objectToSameCommit(p *plannedOffer) []string {
	head, ok := p.before.RevisionByNumber(p.head())
	if !ok || p.provenance.OrNone().Branch == "" || !isOfCommit(head, p.Commit) || head.NewestProvenance().Partial {
		return nil
	}
	harm := planner.Judge(p.plan, planner.Policy{Auto: planner.AutoSafe, Cap: planner.Cap{Off: true}})
	if harm.Auto {
		return nil
	}
	return []string{fmt.Sprintf("commit %.12s is applied already, but gives another spec now, by which %s", p.Commit,
		harm.Why[0])}
}

func isOfCommit(rev *state.Revision, commit string) bool {
	return commit != "" && rev.NewestProvenance().Commit == commit
}
