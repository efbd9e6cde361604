package specdir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// A forgotten -var-file looks like an edit of the spec. The record therefore keeps the names and sources of the values
// that don't travel with the files. Without the values, it can't say whether a default equals one. So a variable that
// is not given any more only counts if the plan changes something that refers to it.

// Inputs says where the variables of a folder have their values from, and what refers to them.
type Inputs struct {
	Dir       string           `json:"dir,omitempty"`
	Variables []lang.Input     `json:"variables,omitempty"`
	Edges     []lang.GraphEdge `json:"edges,omitempty"`
	// Foreign is set for files that were pushed or uploaded. git is never run among them, since they could pose as a
	// repository whose configuration runs a program.
	Foreign bool `json:"-"`
}

// InputsOf returns the inputs of a folder without mistakes.
func InputsOf(folder *lang.Folder) Inputs {
	in := Inputs{Dir: folder.Dir, Variables: folder.Inputs()}
	if len(in.Variables) > 0 {
		in.Edges = append(folder.Graph().Edges, folder.SettingsEdges()...)
	}
	return in
}

// overridesMark ends the recorded line of a variable that an automatic file would have given otherwise.
const overridesMark = "\toverrides a file"

// Given returns the text for wire.Provenance.Variables. An automatic file counts only if git ignores it, so that
// another checkout lacks it. Removing any other is an edit of the spec.
func (in Inputs) Given() string {
	var text strings.Builder
	ignored := map[string]bool{}
	for _, v := range in.Variables {
		if _, known := ignored[v.From]; v.Automatic && !known {
			ignored[v.From] = in.isIgnored(v.From)
		}
		if v.From == "" || v.Automatic && !ignored[v.From] {
			continue
		}
		text.WriteString(v.Variable + "\t" + strings.Join(strings.Fields(v.From), " "))
		if v.Overrides {
			text.WriteString(overridesMark)
		}
		text.WriteString("\n")
	}
	return text.String()
}

// isIgnored reports whether git ignores a file, or can't tell.
func (in Inputs) isIgnored(name string) bool {
	if in.Foreign || !isInCheckout(in.Dir) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), gitTimeout)
	defer cancel()
	_, err := watch.Git(ctx, in.Dir, nil, "check-ignore", "-q", "--", name)
	exit, exited := errors.AsType[*exec.ExitError](err)
	return !exited || exit.ExitCode() != 1
}

// Lack is a variable that was given for the revision in force, and is not given now.
type Lack struct{ Variable, From string }

// Lacking compares the inputs with the provenance of a revision, which may be nil.
func (in Inputs) Lacking(was *wire.Provenance) (lacks []Lack) {
	for line := range strings.SplitSeq(was.OrNone().Variables, "\n") {
		line, overrode := strings.CutSuffix(line, overridesMark)
		name, from, _ := strings.Cut(line, "\t")
		at := slices.IndexFunc(in.Variables, func(v lang.Input) bool { return v.Variable == name })
		if at < 0 {
			continue // It was removed.
		}
		// If no automatic file had it before, it was moved into one.
		if now := in.Variables[at]; (now.From == "" || now.Automatic && overrode) && !in.hasFile(from) {
			lacks = append(lacks, Lack{name, render.WithoutAdvice(from)})
		}
	}
	return lacks
}

// hasFile reports whether a source is an automatic file that is still there. Then somebody has edited it.
func (in Inputs) hasFile(from string) bool {
	if !IsSpecFile(from) || filepath.Base(from) != from {
		return false
	}
	_, err := os.Stat(filepath.Join(in.Dir, from))
	return err == nil
}

// WarnOfLacks puts a warning first in a plan if any of the lacks may cause its changes. If those include harm, it
// returns the warning's summary, for Standing.Defaulted.
func (in Inputs) WarnOfLacks(p *wire.Plan, lacks []Lack) (objection string) {
	var sources, touched []string
	names, harmful := map[string][]string{}, false
	for _, lack := range lacks {
		addresses, harms := findAffected(p, in.dependents("var."+lack.Variable))
		if len(addresses) == 0 {
			continue
		}
		if names[lack.From] == nil {
			sources = append(sources, lack.From)
		}
		names[lack.From] = append(names[lack.From], "var."+lack.Variable)
		touched, harmful = append(touched, addresses...), harmful || harms
	}
	if len(sources) == 0 {
		return ""
	}
	for i, from := range sources {
		sources[i] = fmt.Sprintf("%s (from %s)", strings.Join(names[from], ", "), from)
	}
	slices.Sort(touched)
	touched = phrase.Abridge(slices.Compact(touched), maxTouched, "and %d more")
	m := wire.Message{
		Code:    wire.CodeVariablesLack,
		Summary: "the last apply had values that are not given now: " + strings.Join(sources, "; "),
		Detail:  []string{"That may be the only reason why these change: " + strings.Join(touched, ", ") + "."},
	}
	p.Warnings = slices.Insert(p.Warnings, 0, m)
	if !harmful {
		return ""
	}
	return m.Summary
}

// maxTouched limits the addresses in a warning.
const maxTouched = 5

// dependents returns the nodes that refer to one, directly or not.
func (in Inputs) dependents(node string) map[string]bool {
	users := map[string][]string{}
	for _, e := range in.Edges {
		users[e.To] = append(users[e.To], e.From)
	}
	found := map[string]bool{}
	for todo := []string{node}; len(todo) > 0; todo = todo[1:] {
		for _, user := range users[todo[0]] {
			if !found[user] {
				found[user], todo = true, append(todo, user)
			}
		}
	}
	return found
}

// findAffected returns the addresses in a plan that belong to one of the blocks, or whose guests leave one. Settings
// bear on all. An error counts as harm, because the spec may come into force all the same, and be carried out later.
func findAffected(p *wire.Plan, blocks map[string]bool) (addresses []string, harms bool) {
	belongs := func(address string) bool {
		a := spec.Address(address).Local()
		return blocks[string(a.Block())] || blocks[lang.SettingsNode] && a != "" ||
			slices.ContainsFunc(slices.Collect(a.Modules()), func(m spec.Address) bool { return blocks[string(m)] })
	}
	changes := withDeferred(p)
	for i := range changes {
		ch := &changes[i]
		leaves := ch.To != "" && ch.To != ch.From && belongs(ch.From)
		if ch.Action != string(plan.ActContinue) && (belongs(ch.Address) || leaves) {
			addresses, harms = append(addresses, ch.Address), harms || doesHarm(ch)
		}
	}
	for _, m := range p.Errors {
		if belongs(m.Address) {
			addresses, harms = append(addresses, m.Address), true
		}
	}
	return addresses, harms
}

// doesHarm reports whether a change takes something from a guest or from the fleet.
func doesHarm(ch *wire.Change) bool {
	action := plan.ChangeAction(ch.Action)
	return EffectOf(action) == Destroys || ch.Interrupts || len(ch.Weakens) > 0 ||
		ch.Reason.Code == plan.ReasonResize || slices.Contains([]plan.ChangeAction{
		plan.ActStop, plan.ActPause, plan.ActSuspend, plan.ActShelve, plan.ActDetach, plan.ActUnclaim,
	}, action)
}
