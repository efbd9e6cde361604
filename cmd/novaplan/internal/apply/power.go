package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// Power starts or stops the instances of opts.Asks. Where the folder in dir or the spec in force wants another state
// than goal, it edits the folder and applies those instances. For the others it is a one-off event.
func Power(ctx context.Context, c *cli.Context, dir string, opts *Options, command string, goal spec.Power) error {
	if opts.AsApplied || !specdir.HasSpec(dir) || opts.Locate(c, dir, command).IsOtherStack(ctx) {
		return Recorded(ctx, c, dir, wire.From{}, opts, command)
	}
	folder, err := opts.Source.Load(ctx, c, dir)
	if err != nil {
		c.Notef("To %s what the spec in force allows, whatever the files say: -as-applied.", command)
		return err
	}
	targeted, addresses := *opts, []spec.Address(nil)
	for _, ask := range opts.Asks {
		addresses = append(addresses, spec.Address(ask.Instance))
		targeted.Target = append(targeted.Target, ask.Instance)
	}
	if !hasInstances(folder.Spec, addresses) { // Targeting an instance that the folder lacks would terminate it.
		return Recorded(ctx, c, dir, wire.From{}, opts, command)
	}
	if targeted.edits, err = opts.EditStates(ctx, c, folder, addresses, goal); err != nil {
		return err
	}
	if len(targeted.edits.Lines) == 0 && !needsFolder(previewEvent(ctx, c, dir, opts, command)) {
		return Recorded(ctx, c, dir, wire.From{}, opts, command)
	}
	for _, line := range targeted.edits.Lines {
		c.Notef("%s", line)
	}
	if len(targeted.edits.Lines) > 0 {
		c.Notef("With that edit, this is the plan:\n")
	}
	targeted.Asks, targeted.Overlay, targeted.powerOnly = nil, targeted.edits.Overlay, true
	if err := Folder(ctx, c, dir, &targeted, command); err != nil {
		return err
	}
	if rest := previewEvent(ctx, c, dir, opts, command); rest != nil && rest.Empty() && !rest.Blocked() {
		return nil
	}
	return Recorded(ctx, c, dir, wire.From{}, opts, command) // An apply leaves some guests as they are.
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

// checkPowerOnly refuses the plan of a start or stop if unapplied edits of the folder make it do harm.
func checkPowerOnly(plan *wire.Plan, command string) error {
	for i := range plan.Changes {
		if verb := harmOf(&plan.Changes[i]); verb != "" {
			return &wire.Error{
				Code:    api.CodeRefused,
				Message: fmt.Sprintf("%s would also %s %s", command, verb, plan.Changes[i].Address),
				Detail: []string{"The files here differ from the spec in force in more than the state. " +
					"Bring them up to date, or apply them first: " +
					advise.Command("plan -target %s", plan.Changes[i].Address) + " shows what that does."},
			}
		}
	}
	return nil
}

// harmOf returns the verb for a change that removes, replaces or resizes something, and "" for any other.
func harmOf(ch *wire.Change) string {
	switch planner.ChangeAction(ch.Action) {
	case planner.ActContinue: // It was approved before.
		return ""
	case planner.ActTerminate, planner.ActForget, planner.ActDetach:
		return ch.Action
	case planner.ActRebuild, planner.ActRebuildElsewhere:
		return "rebuild"
	case planner.ActRevert, planner.ActRevertRebuild, planner.ActRestoreBackup:
		return "replace the disks of"
	case planner.ActDeleteVolume, planner.ActDiscard:
		return "delete"
	case planner.ActGrowVolume:
		return "resize"
	}
	if ch.Reason.Code == planner.ReasonResize { // It shows as an update, a restart or a move.
		return "resize"
	}
	return ""
}

// previewEvent returns the plan of the one-off events under the spec in force, or nil. Recorded reports failures.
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

// needsFolder reports whether an event is refused only because the spec in force wants another state.
func needsFolder(plan *wire.Plan) bool {
	return plan != nil &&
		slices.ContainsFunc(plan.Errors, func(m wire.Message) bool { return m.Code == planner.CodeOtherState })
}
