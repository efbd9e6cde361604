package cloud

import (
	"cmp"
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Resize gives a server another flavor. Its old disks are kept until Confirm or Revert. attributes may be nil.
func (v *View) Resize(ctx context.Context, id, flavorID string, attributes map[string]string) error {
	return v.resize(ctx, id, flavorID, confirmedByClient(), attributes)
}

// ResizeForGood is Resize without a confirmation.
func (v *View) ResizeForGood(ctx context.Context, id, flavorID string) error {
	return v.resize(ctx, id, flavorID, nil, nil)
}

// confirmedByClient returns Nova's way to resize.
func confirmedByClient() *spec.Resize {
	return &spec.Resize{Confirm: spec.ConfirmManual, Window: spec.DefaultResizeWindow, OnExpiry: spec.ConfirmResize}
}

func (v *View) resize(ctx context.Context, id, flavorID string, how *spec.Resize, attributes map[string]string) error {
	return v.Change(ctx, id, resize, func(s *Server, p *state.Put) error {
		flavor, err := v.Flavors().Find("Flavor", flavorID)
		switch {
		case err != nil:
			return AsInvalid(err)
		case flavor.Address == s.Flavor():
			return Errorf(Invalid, "When resizing, instances must change flavor!")
		case flavor.Block.Disk > 0 && int64(flavor.Block.Disk) < s.Have.Size.DiskMiB,
			int64(flavor.Block.Ephemeral) < s.Have.Size.EphemeralMiB:
			return Errorf(Invalid, "Unable to resize disk down: flavor %s has smaller disks.", flavor.Name)
		}
		p.Block.Instance.Flavor = flavor.Address
		if s.Block().Adopt == nil { // An adopted guest keeps no old disks.
			p.Block.Instance.Resize = how
		}
		for key, value := range attributes {
			SetAttribute(p, key, value)
		}
		inherited := s.Have.InheritedProperties(v.State.Desired.Index.Images[s.Have.Image])
		return cmp.Or(checkMemoryFor(s.Have.BootImage, flavor.Block), checkBootSecurity(flavor.Block, inherited),
			checkNeeds(v.State.Desired.NeedsOfExisting(p.Block.Instance, s.Have)))
	})
}

// awaitingConfirmation returns a server whose resize or cold migration can be confirmed or reverted now.
func (v *View) awaitingConfirmation(id, action string) (*Server, error) {
	s, err := v.Server(id)
	switch {
	case err != nil:
		return nil, err
	case s.Task != "":
		return nil, wrongState(s, action, "task_state", string(s.Task))
	case !s.AwaitsConfirmation():
		return nil, wrongState(s, action, "vm_state", s.VMState())
	}
	return s, cmp.Or(v.RequireOperator(), checkUnlocked(s))
}

// Confirm makes a resize or a cold migration final. It works in a folder's stack too.
func (v *View) Confirm(ctx context.Context, id string) error {
	s, err := v.awaitingConfirmation(id, "confirmResize")
	if err != nil {
		return err
	}
	return v.Command(ctx, plan.Ask{Action: plan.AskConfirm, Instance: s.Address})
}

// Revert undoes a resize or a cold migration. It works in a folder's stack too.
func (v *View) Revert(ctx context.Context, id string) error {
	s, err := v.awaitingConfirmation(id, "revertResize")
	switch {
	case err != nil:
		return err
	case !v.State.OwnedByAPI(s.Address.Tenant()), s.Have.KeptSource() != nil: // No block changes.
		return v.Command(ctx, plan.Ask{Action: plan.AskRevert, Instance: s.Address})
	}
	return v.editServer(ctx, id, func(s *Server) (state.Put, error) {
		p, err := v.PutOf(s)
		if _, refused := v.awaitingConfirmation(id, "revertResize"); err != nil || refused != nil ||
			s.Have.Kept == nil {
			return p, cmp.Or(err, refused, wrongState(s, "revertResize", "vm_state", s.VMState()))
		}
		if v.State.Desired.Index.Flavors[s.Have.Kept.Flavor] != nil {
			p.Block.Instance.Flavor = s.Have.Kept.Flavor
		}
		p.Action, p.Task, p.Was, p.Ask = "revertResize", string(TaskRevert), s.Power, string(plan.AskRevert)
		return p, nil
	})
}

// Migration is a request to move a server.
type Migration struct {
	Live bool
	Host string // a name; "" lets the scheduler choose
}

// Migrate moves a server to another host, also in a folder's stack. It is for admins.
func (v *View) Migrate(ctx context.Context, id string, m Migration) error {
	s, err := v.Server(id)
	if err != nil {
		return err
	}
	t := Transition{Action: "migrate", From: onOrOff}
	if m.Live {
		t = Transition{Action: "os-migrateLive", From: []spec.Power{spec.Running, spec.Paused}}
	}
	if err := cmp.Or(v.RequireAdmin("migrate a server"), v.RequireOperator(), t.Check(s)); err != nil {
		return err
	}
	ask := plan.Ask{Action: plan.AskMigrate, Instance: s.Address, Cold: !m.Live}
	if m.Host != "" {
		host, err := v.HostNamed(m.Host)
		if err != nil {
			return AsInvalid(err)
		}
		ask.Host = host.Address
		if ask.Host == s.Have.Host {
			return Errorf(Invalid, "Unable to migrate instance (%s) to current host (%s).", s.ID, m.Host)
		}
	}
	if !m.Live && s.Object != nil && s.Object.Block.Instance != nil && s.Block().Adopt == nil &&
		!s.Block().KeepsOld() { // see ResizeForGood
		if err := v.Update(ctx, id, "", func(_ *Server, p *state.Put) error {
			p.Block.Instance.Resize = confirmedByClient()
			return nil
		}); err != nil {
			return err
		}
	}
	return v.Command(ctx, ask)
}

// AbortMigration withdraws a live migration that waits, or aborts one that runs. It is for admins.
func (v *View) AbortMigration(ctx context.Context, op *state.Operation) error {
	if err := cmp.Or(v.RequireAdmin("abort a migration"), v.RequireOperator()); err != nil {
		return err
	}
	if op.Phase == state.Pending {
		result, err := v.Record.Propose(ctx, state.Command{Cancel: &state.Cancel{
			Operations: []string{op.ID}, Reason: state.CancelledByHand,
			By: v.Caller.String(), Request: v.Request, From: v.Caller.From,
		}})
		if err != nil || result.Refused == nil {
			return err
		}
	}
	if !v.Controller.AbortOperation(op.ID) {
		return Errorf(Conflict, "The migration has ended, is being aborted, or waits for a host that doesn't answer.")
	}
	return nil
}
