package specdir

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// codeMisnamed is the code of the error that a file of the spec isn't read, and what it holds would go.
const codeMisnamed = "misnamed-file"

// RefuseMisnamed makes an error of each file that isn't read because of its name, when the plan removes something that
// the file holds: nobody who saved a file as web.np.hcl.txt wants its machines terminated.
func RefuseMisnamed(p *wire.Plan, files []lang.Beside) {
	for _, file := range files {
		held := map[spec.Address]bool{}
		for _, a := range file.Blocks {
			held[a] = true
		}
		var lost []string
		for i := range p.Changes {
			a, action := spec.Address(p.Changes[i].Address), planner.ChangeAction(p.Changes[i].Action)
			if held[a] || !file.Values && held[a.Block()] || mayLoseDisk(file, a, action) {
				lost = append(lost, string(a))
			}
		}
		if len(lost) == 0 {
			continue
		}
		p.Errors = append(p.Errors, wire.Message{
			Code: codeMisnamed, Address: lost[0], Blocks: true, Source: wire.Source{File: file.File},
			Summary: misnamedSummary(file, lost), Detail: misnamedDetail(file),
		})
	}
}

// mayLoseDisk reports whether a change takes a disk that the file may speak for.
func mayLoseDisk(file lang.Beside, a spec.Address, action planner.ChangeAction) bool {
	switch action {
	case planner.ActTerminate, planner.ActDeleteVolume:
		return file.Unclear
	case planner.ActRebuild:
		return file.Unclear || slices.Contains(file.Rebuilt, a)
	}
	return false
}

func misnamedSummary(file lang.Beside, lost []string) string {
	what := lost[0]
	if len(lost) > 1 {
		what += fmt.Sprintf(" and %d more", len(lost)-1)
	}
	why := "because of its name"
	if file.Below() {
		why = "because it is in a folder below"
	}
	switch {
	case file.Unclear:
		return fmt.Sprintf("%s isn't read, %s, and may hold %s", file.Shown(), why, what)
	case file.Values:
		return fmt.Sprintf("%s isn't read, %s, and with its values %s would stay", file.Shown(), why, what)
	}
	return fmt.Sprintf("%s isn't read, %s, and holds %s", file.Shown(), why, what)
}

func misnamedDetail(file lang.Beside) []string {
	right := fmt.Sprintf("Call the file %s.", file.Rename)
	switch {
	case file.Taken:
		right = fmt.Sprintf("%s is there too: keep in it what is right of both, and remove the other one.", file.Rename)
	case file.Below():
		right = "Files of a spec are in one folder: move it up to the others."
	case file.Chosen:
		right = fmt.Sprintf("Name it with -var-file %s, or call it %s to have it read always.",
			file.Shown(), file.Rename)
	}
	if !file.Values {
		right = "Without it the spec doesn't have that any more. " + right
	}
	return []string{right, fmt.Sprintf("If that is to go, remove the file, or call it %s.off.", file.Shown())}
}

// MisnamedCheck is refuseMisnamed for who plans elsewhere.
func MisnamedCheck(beside []lang.Beside) func(*planner.Plan) []planner.Message {
	return func(p *planner.Plan) (found []planner.Message) {
		var seen wire.Plan
		for i := range p.Changes {
			seen.Changes = append(seen.Changes,
				wire.Change{Address: string(p.Changes[i].Address), Action: string(p.Changes[i].Action)})
		}
		RefuseMisnamed(&seen, beside)
		for _, m := range seen.Errors {
			found = append(found, planner.Message{
				Code: m.Code, Address: spec.Address(m.Address), Blocks: m.Blocks, Source: spec.Source(m.Source),
				Summary: m.Summary, Detail: m.Detail,
			})
		}
		return found
	}
}
