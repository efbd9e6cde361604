package specdir

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// codeMisnamed is the code of the error that a plan removes blocks because their file is not read.
const codeMisnamed = "misnamed-file"

// RefuseMisnamed adds an error to the plan for each misnamed file that holds something the plan removes. A user who
// saves a file as web.np.hcl.txt does not want its instances terminated.
func RefuseMisnamed(p *wire.Plan, files []lang.UnreadFile) {
	changes := withDeferred(p)
	for _, file := range files {
		held := map[spec.Address]bool{}
		for _, a := range file.Blocks {
			held[a] = true
		}
		var lost []string
		for i := range changes {
			a, action := spec.Address(changes[i].Address), plan.ChangeAction(changes[i].Action)
			inModule := slices.ContainsFunc(slices.Collect(a.Modules()), func(m spec.Address) bool { return held[m] })
			if held[a] || !file.Values && held[a.Block()] || inModule || mayLoseDisk(file, a, action) {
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

// withDeferred returns the changes of a plan, and those that its busy guests get afterwards, in place of their lines.
func withDeferred(p *wire.Plan) []wire.Change {
	var deferred []wire.Change
	isDeferred := map[string]bool{}
	for _, m := range p.Warnings {
		if action, ok := plan.DeferredAction(m.Code); ok {
			deferred = append(deferred, wire.Change{Address: m.Address, Action: string(action)})
			isDeferred[m.Address] = true
		}
	}
	if deferred == nil {
		return p.Changes
	}
	return append(slices.DeleteFunc(slices.Clone(p.Changes), func(ch wire.Change) bool {
		return ch.Action == string(plan.ActContinue) && isDeferred[ch.Address]
	}), deferred...)
}

// mayLoseDisk reports whether an action destroys a disk that the file might have preserved.
func mayLoseDisk(file lang.UnreadFile, a spec.Address, action plan.ChangeAction) bool {
	switch action {
	case plan.ActTerminate, plan.ActDeleteVolume:
		return file.Unclear
	case plan.ActRebuild:
		return file.Unclear || slices.Contains(file.Rebuilt, a)
	}
	return false
}

func misnamedSummary(file lang.UnreadFile, lost []string) string {
	subject := phrase.List(lost, 1)
	reason := "because of its name"
	if file.Below() {
		reason = "because it is in a folder below"
	}
	switch {
	case file.Unclear:
		return fmt.Sprintf("%s isn't read, %s, and may hold %s", file.Shown(), reason, subject)
	case file.Values:
		return fmt.Sprintf("%s isn't read, %s, and with its values %s would stay", file.Shown(), reason, subject)
	}
	return fmt.Sprintf("%s isn't read, %s, and holds %s", file.Shown(), reason, subject)
}

func misnamedDetail(file lang.UnreadFile) []string {
	right := fmt.Sprintf("Call the file %s.", file.Rename)
	switch {
	case file.Taken:
		right = fmt.Sprintf("%s is there too: merge both into it, and remove the other one.", file.Rename)
	case file.Below():
		right = "Files of a spec are in one folder: move it up to the others."
	case file.Chosen:
		right = fmt.Sprintf("Name it with -var-file %s, or call it %s to have it read always.",
			file.Shown(), file.Rename)
	}
	if !file.Values {
		right = "Without it the spec doesn't have that any more. " + right
	}
	return []string{right, fmt.Sprintf("If the removal is intended, remove the file, or call it %s.off.", file.Shown())}
}

// Outline converts the parts of a plan that the checks in this package read.
func Outline(p *plan.Plan) *wire.Plan {
	out := &wire.Plan{}
	for i := range p.Changes {
		ch := &p.Changes[i]
		out.Changes = append(out.Changes, wire.Change{
			Address: string(ch.Address), Action: string(ch.Action), From: string(ch.From), To: string(ch.To),
			Reason: wire.Reason{Code: ch.Reason.Code}, Interrupts: ch.Interrupts, Weakens: ch.Weakens,
		})
	}
	for _, m := range p.Warnings {
		out.Warnings = append(out.Warnings, wire.Message{Code: m.Code, Address: string(m.Address)})
	}
	for _, m := range p.Errors {
		out.Errors = append(out.Errors, wire.Message{Address: string(m.Address)})
	}
	return out
}

// MisnamedCheck returns the check of RefuseMisnamed for the planner's own plan type.
func MisnamedCheck(files []lang.UnreadFile) func(*plan.Plan) []plan.Message {
	return func(p *plan.Plan) (found []plan.Message) {
		seen := Outline(p)
		RefuseMisnamed(seen, files)
		for _, m := range seen.Errors[len(p.Errors):] {
			found = append(found, plan.Message{
				Code: m.Code, Address: spec.Address(m.Address), Blocks: m.Blocks, Source: spec.Source(m.Source),
				Summary: m.Summary, Detail: m.Detail,
			})
		}
		return found
	}
}
