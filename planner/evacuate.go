package planner

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/order"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/plan"
)

// planEvacuation is the pipeline of Options.Evacuate.
func planEvacuation(given *input.Given) *plan.Plan {
	given.Searches = true
	d := surveyDecided(given)
	locator := survey.Domains(given, d.hosts, d.out)
	isUnrelated := func(m plan.Message) bool {
		return !m.Blocks && !given.Evacuates(m.Address) && !given.NamesForEvacuation(m.Address)
	}
	d.out.Errors = slices.DeleteFunc(d.out.Errors, isUnrelated)
	d.out.Warnings = slices.DeleteFunc(d.out.Warnings, isUnrelated)

	found := diff.FindEvacuees(given, d.holds, d.hosts, locator, d.out)
	diff.ReportFenced(given, d.hosts, d.out, found)
	relocate.Run(relocate.NewMover(given, d.holds, d.hosts, d.picker, d.future, d.out),
		inplace.NewUpdater(given, d.hosts, d.picker, d.future, d.volumes, d.out), found, nil)
	order.Jobs(given, d.hosts, d.picker, d.out)
	snapshot.Move(given, d.hosts, d.future, d.out)
	relocate.WarnQEMUUsers(given, d.hosts, d.out)
	images.ShowUploads(given, d.hosts, d.out)
	return finishPlan(given, d.hosts, d.picker, d.future, d.out)
}
