package attention

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/advise"
)

// addSource lists the problems of the watched folder or followed repository.
func (f *finder) addSource() {
	if f.Folder == nil {
		return
	}
	remedy := "correct the files in " + f.Folder.Path
	if r := f.Folder.Repository; r != nil {
		remedy = "push a commit that corrects " + f.Folder.Source
		if r.Problem != "" {
			f.add(keyOf(Repository, "repository", ""), r.Problem+"; nothing is changed",
				cmp.Or(adviseOnFullDisk(r.Problem), r.Remedy))
		} else if r.Commit == "" { // A new leader is still fetching.
			f.leaveUndecided("repository", Repository)
		}
		if f.Folder.Good.IsZero() {
			f.leaveUndecided("folder", SpecRefused)
		}
	}
	if f.Folder.Problem != "" {
		f.add(keyOf(SpecRefused, "folder", ""), "its spec is refused: "+f.Folder.Problem, remedy)
	}
}

// addOverrides lists the stacks whose revision in force was applied from elsewhere over a followed source.
func (f *finder) addOverrides() {
	heads := f.State.Heads()
	for _, tenant := range slices.Sorted(maps.Keys(heads)) {
		rev, ok := f.State.RevisionByNumber(heads[tenant])
		if !ok || rev.Overrides() == "" {
			continue
		}
		isFollowed := f.Folder != nil && f.Folder.Source == rev.Provenance.Over
		if isFollowed && f.MatchesFolder != nil && f.MatchesFolder() {
			continue
		}
		item := f.add(keyOf(Overridden, "stack "+rev.Stack, ""),
			fmt.Sprintf("revision %d was applied by %s over %s", rev.Number, rev.By, rev.Provenance.Over),
			"make the same change there, or its next one takes this back; "+advise.Command("history")+" shows both")
		item.Tenant = tenant
		if !isFollowed {
			item.Severity = info // Nothing here knows whether it is still followed.
		}
	}
}
