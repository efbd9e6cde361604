package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// Power starts or stops the instances of opts.Asks. Where the folder in dir or the applied spec wants another state
// than goal, it edits the folder and applies those instances. For the others it is a one-off event. If there are no
// files to edit, or a branch would take the edit back, a stop is recorded instead.
func Power(ctx context.Context, c *cli.Context, dir string, opts *Options, command string, goal spec.Power) error {
	setting := findPowerSetting(ctx, c, dir, opts, command)
	setting.reason = opts.takeReason()
	if opts.AsApplied || slices.ContainsFunc(opts.Asks, isRecorded) || !specdir.HasSpec(dir) ||
		opts.Locate(c, dir, command).IsOtherStack(ctx) ||
		setting.followsBranch && (goal == spec.Stopped || !needsFolder(previewEvent(ctx, c, dir, opts, command))) {
		return actWithoutEdit(ctx, c, dir, opts, command, setting)
	}
	var addresses []spec.Address
	for _, ask := range opts.Asks {
		addresses = append(addresses, spec.Address(ask.Instance))
	}
	if goal == spec.Running && opts.IsKnownToRun(ctx, c, dir, addresses) {
		return Recorded(ctx, c, dir, wire.From{}, opts, command)
	}
	folder, err := opts.Source.Load(ctx, c, dir)
	if err != nil {
		if _, isShown := errors.AsType[cli.ExitCode](err); !isShown {
			c.PrintError(err)
		}
		c.Notef("The files here can't be used, so this goes by the spec that was applied last, and edits nothing.\n")
		opts.AsApplied = true
		return actWithoutEdit(ctx, c, dir, opts, command, setting)
	}
	targeted := *opts
	for _, ask := range opts.Asks {
		targeted.Target = append(targeted.Target, ask.Instance)
	}
	if !hasInstances(folder.Spec, addresses) { // Targeting an instance that the folder lacks would terminate it.
		return actWithoutEdit(ctx, c, dir, opts, command, setting)
	}
	// A module takes one edit for all its guests.
	addresses = slices.Concat(opts.Modules, slices.DeleteFunc(addresses, func(a spec.Address) bool {
		return slices.ContainsFunc(opts.Modules, func(m spec.Address) bool { return m.Covers(a) })
	}))
	targeted.Edits, err = opts.EditStates(ctx, c, folder, addresses, goal)
	if err != nil {
		return err
	}
	preview := previewEvent(ctx, c, dir, opts, command)
	if !targeted.hasEdits() && !needsFolder(preview) {
		return Recorded(ctx, c, dir, wire.From{}, opts, command)
	}
	if preview != nil {
		targeted.obstacles = slices.DeleteFunc(preview.Errors, func(m wire.Message) bool {
			return m.Code == plan.CodeOtherState
		})
	}
	targeted.Evaluated = targeted.Edits.Folder
	if err := editAndApply(ctx, c, dir, &targeted, command); err != nil {
		return err
	}
	if !slices.ContainsFunc(opts.Asks, func(ask wire.Ask) bool {
		return !slices.Contains(targeted.powered, spec.Address(ask.Instance).Local())
	}) {
		return nil
	}
	if rest := previewEvent(ctx, c, dir, opts, command); rest != nil && rest.Empty() && !rest.Blocked() {
		return nil
	}
	return Recorded(ctx, c, dir, wire.From{}, opts, command) // An apply leaves some guests as they are.
}

// asEditPlan makes the plan of a start, stop or drain refuse everything if it can't act on one of its targets. That
// edit would otherwise stay in the spec, and take effect on the day that the obstacle goes.
func (a *applier) asEditPlan(planned *wire.Plan) *wire.Plan {
	p := *planned
	p.Errors = slices.DeleteFunc(slices.Clone(p.Errors), func(m wire.Message) bool {
		return m.Code == plan.CodeIOError && a.command != "drain" // The event that follows resumes such a guest.
	})
	decided := map[string]bool{}
	for i := range p.Changes {
		if ch := &p.Changes[i]; !ch.IsBlockEdit() && ch.Reason.Code != plan.ReasonSettings {
			decided[ch.Address] = true
		}
	}
	for _, m := range p.Errors {
		decided[m.Address] = true
	}
	for _, m := range a.opts.obstacles {
		if !decided[m.Address] && !m.Blocks {
			p.Errors = append(p.Errors, m)
		}
	}
	named := map[spec.Address]bool{}
	for _, target := range a.opts.Target {
		named[spec.Address(target).Local()] = true
	}
	for i := range p.Errors {
		of := spec.Address(p.Errors[i].Address).Local()
		p.Errors[i].Blocks = p.Errors[i].Blocks || named[of] || named[of.Block()]
	}
	return &p
}

// adviseOnOthers names the start or stop of the guests that a refused plan would have acted on.
func (a *applier) adviseOnOthers() {
	if !a.opts.editOnly {
		return
	}
	refused := map[string]bool{}
	for _, m := range a.p.Plan.Refused() {
		if spec.Address(m.Address).Kind() != "instance" {
			return
		}
		refused[m.Address] = true
	}
	var others []any
	for i := range a.p.Plan.Changes {
		ch := &a.p.Plan.Changes[i]
		if (ch.Action == a.command || ch.Action == "resume" && a.command == "start") && !refused[ch.Address] {
			others = append(others, ch.Address)
		}
	}
	if len(others) > 0 {
		a.c.Notef("To %s the others: %s", a.command,
			advise.Command(a.command+strings.Repeat(" %s", len(others)), others...))
	}
}

// hasInstances reports whether each address names an instance or an instance block of s.
func hasInstances(s *spec.Spec, addresses []spec.Address) bool {
	has := map[spec.Address]bool{}
	for i := range s.Instances {
		a := s.Instances[i].Address
		has[a], has[a.Block()] = true, true
	}
	return !slices.ContainsFunc(addresses, func(a spec.Address) bool { return !has[a.In(s.TenantName())] })
}

// checkEditOnly refuses the plan of a start, stop or drain if unapplied edits of the folder make it do harm.
func checkEditOnly(plan *wire.Plan, command string) error {
	for i := range plan.Changes {
		if verb := harmOf(&plan.Changes[i]); verb != "" {
			refusal := &wire.Error{
				Code:    wire.CodeRefused,
				Message: fmt.Sprintf("%s would also %s %s", command, verb, plan.Changes[i].Address),
				Detail: []string{"The files here differ from the applied spec in more than this edit. " +
					"Bring them up to date, or apply them first: " +
					advise.Command("plan -target %s", plan.Changes[i].Address) + " shows what that does."},
			}
			if command == "stop" {
				refusal.Detail = append(refusal.Detail, "To stop it without the files, add -record.")
			}
			return refusal
		}
	}
	return nil
}

// harmOf returns the verb for a change that removes, replaces or resizes something, and "" for any other.
func harmOf(ch *wire.Change) string {
	switch plan.ChangeAction(ch.Action) {
	case plan.ActContinue: // It was approved before.
		return ""
	case plan.ActTerminate, plan.ActForget, plan.ActDetach:
		return ch.Action
	case plan.ActRebuild, plan.ActRebuildElsewhere:
		return "rebuild"
	case plan.ActRevert, plan.ActRevertRebuild, plan.ActRestoreBackup:
		return "replace the disks of"
	case plan.ActDeleteVolume, plan.ActDiscard:
		return "delete"
	case plan.ActGrowVolume:
		return "resize"
	}
	if ch.Reason.Code == plan.ReasonResize { // It shows as an update, a restart or a move.
		return "resize"
	}
	return ""
}

// previewEvent returns the plan of the one-off events under the applied spec, or nil. Recorded reports failures.
func previewEvent(ctx context.Context, c *cli.Context, dir string, opts *Options, command string) *wire.Plan {
	s, err := connect.OpenShared(ctx, opts.Locate(c, dir, command), reconcile.Options{Parallelism: opts.Parallelism})
	if err != nil {
		return nil
	}
	defer s.Close()
	asked := Options{Options: planning.Options{Asks: slices.Clone(opts.Asks)}}
	if asked.qualifyAsks(s) != nil {
		return nil
	}
	plan, _ := s.Plan(ctx, wire.PlanRequest{Options: asked.ToWire()})
	return plan
}

// needsFolder reports whether an event is refused only because the applied spec wants another state.
func needsFolder(p *wire.Plan) bool {
	return p != nil &&
		slices.ContainsFunc(p.Errors, func(m wire.Message) bool { return m.Code == plan.CodeOtherState })
}
