package cloud

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Transition is an action that takes a server from some states to another.
type Transition struct {
	Action string // Nova's name for it
	Task   Task
	From   []spec.Power
	To     spec.Power // "" keeps the state
}

// The states that several transitions begin from.
var (
	onOrOff = []spec.Power{spec.Running, spec.Stopped}
	onHost  = []spec.Power{spec.Running, spec.Stopped, spec.Paused, spec.Suspended}
)

// The transitions between states.
var (
	Start    = Transition{"start", TaskStart, []spec.Power{spec.Stopped}, spec.Running}
	Stop     = Transition{"stop", TaskStop, []spec.Power{spec.Running}, spec.Stopped}
	Pause    = Transition{"pause", TaskPause, []spec.Power{spec.Running}, spec.Paused}
	Unpause  = Transition{"unpause", TaskUnpause, []spec.Power{spec.Paused}, spec.Running}
	Suspend  = Transition{"suspend", TaskSuspend, []spec.Power{spec.Running}, spec.Suspended}
	Resume   = Transition{"resume", TaskResume, []spec.Power{spec.Suspended}, spec.Running}
	Shelve   = Transition{"shelve", TaskShelve, onHost, spec.Shelved}
	Unshelve = Transition{"unshelve", TaskUnshelve, []spec.Power{spec.Shelved}, spec.Running}
	Unrescue = Transition{"unrescue", TaskUnrescue, []spec.Power{spec.Rescued}, spec.Running}
	rescue   = Transition{"rescue", TaskRescue, onOrOff, spec.Rescued}
	resize   = Transition{"resize", TaskResize, onOrOff, ""}
	rebuild  = Transition{"rebuild", TaskRebuild, onOrOff, ""}
)

// Check refuses the transition unless the server is unlocked, idle and in one of its states.
func (t Transition) Check(s *Server) error {
	if err := cmp.Or(checkUnlocked(s), checkIdle(s, t.Action)); err != nil {
		return err
	}
	if !s.faultAllows(t.Action) || s.AwaitsConfirmation() || !slices.Contains(t.From, s.Power) {
		return wrongState(s, t.Action, "vm_state", s.VMState())
	}
	if s.Block().Adopt != nil && slices.Contains([]Task{TaskRebuild, TaskRescue, TaskShelve}, t.Task) {
		return Errorf(Conflict, "Cannot '%s' instance %s: it was adopted, and has no image or definition to be built from.",
			t.Action, s.ID)
	}
	return nil
}

func checkUnlocked(s *Server) error {
	if reason := s.Block().Locked; reason != "" {
		return Errorf(Conflict, "Instance %s is locked: %s", s.ID, reason).Because(Locked)
	}
	return nil
}

func wrongState(s *Server, action, attribute, value string) error {
	return Errorf(Conflict, "Cannot '%s' instance %s while it is in %s %s", action, s.ID, attribute, value).
		Because(WrongState)
}

// PutOf returns a Put for a server of a stack that the API owns, with a copy of its block to edit. The maps and slices
// of the block are still shared.
func (v *View) PutOf(s *Server) (state.Put, error) {
	if err := v.RequireAPIOwner(s.Address, s.Block().Source); err != nil {
		return state.Put{}, err
	}
	if s.Object == nil || s.Object.Block.Instance == nil {
		return state.Put{}, Errorf(Conflict,
			"Instance %s was found on its host, and the record doesn't have its settings. It can only be deleted.",
			s.ID)
	}
	if s.Object.Deleted {
		return state.Put{}, wrongState(s, "update", "task_state", string(TaskDelete))
	}
	p, in := s.Object.Edit(), *s.Want
	p.Block.Instance = &in
	return p, nil
}

// Begin returns a Put that begins a transition.
func (v *View) Begin(s *Server, t Transition) (state.Put, error) {
	p, err := v.PutOf(s)
	if err = cmp.Or(err, t.Check(s)); err != nil {
		return p, err
	}
	if t.Task == TaskRescue && s.Have.StopBindsTenant() { // The record refuses a start. This would only stay undone.
		return p, Errorf(Conflict, "Instance %s was %s; %s.", s.ID, s.Have.RecordedStop, state.OnlyFleetEnds).
			Because(WrongState)
	}
	if t.Action == Shelve.Action && v.State.HasUnsavedTPM(s.Have) {
		return p, Errorf(Conflict, "Instance %s can't be shelved: there is no copy of the state of its TPM.", s.ID)
	}
	// The guest may have powered itself off, and must then stay off.
	p.Action, p.Task, p.Was, p.Block.Instance.State = t.Action, string(t.Task), s.Power, cmp.Or(t.To, s.Power)
	SetAttribute(&p, attrMarkedError, "")
	return p, nil
}

// Change begins a transition of the server with an id. edit may be nil.
func (v *View) Change(ctx context.Context, id string, t Transition, edit func(*Server, *state.Put) error) error {
	return v.editServer(ctx, id, func(s *Server) (state.Put, error) {
		p, err := v.Begin(s, t)
		if err == nil && edit != nil {
			err = edit(s, &p)
		}
		return p, err
	})
}

// Update edits server attributes that exist only in the record, such as name and metadata. action may be empty.
func (v *View) Update(ctx context.Context, id, action string, edit func(*Server, *state.Put) error) error {
	return v.editServer(ctx, id, func(s *Server) (state.Put, error) {
		p, err := v.PutOf(s)
		if err != nil {
			return p, err
		}
		p.Action = action
		if err := edit(s, &p); err != nil || action == "lock" || action == "unlock" {
			return p, err
		}
		return p, cmp.Or(checkUnlocked(s), v.checkServerMetadata(s, p.Block.Instance.Metadata))
	})
}

func (v *View) editServer(ctx context.Context, id string, edit func(*Server) (state.Put, error)) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		s, err := v.Server(id)
		if err != nil {
			return nil, err
		}
		p, err := edit(s)
		return []state.Put{p}, err
	})
}

// attrLockedByAdmin keeps the project's own users from unlocking a server.
const attrLockedByAdmin = "locked_by_admin"

// Lock locks a server, or unlocks it if the reason is empty.
func (v *View) Lock(ctx context.Context, id, reason string) error {
	action := "lock"
	if reason == "" {
		action = "unlock"
	}
	return v.Update(ctx, id, action, func(s *Server, p *state.Put) error {
		if s.Object.Change != nil && reason != "" { // The plan would refuse the work that was asked for before.
			return wrongState(s, action, "task_state", s.Object.Change.Task)
		}
		if s.Attribute(attrLockedByAdmin) != "" && !v.IsAdmin() {
			return Errorf(Forbidden, "Instance %s was locked by an admin.", s.ID)
		}
		if SetAttribute(p, attrLockedByAdmin, ""); reason != "" && v.IsAdmin() {
			SetAttribute(p, attrLockedByAdmin, "true")
		}
		p.Block.Instance.Locked = reason
		return nil
	})
}

// Delete deletes servers of one stack, in whatever state. Their disks go to the trash.
func (v *View) Delete(ctx context.Context, ids ...string) error {
	return v.Edit(ctx, func() (puts []state.Put, err error) {
		for _, id := range ids {
			s, err := v.Server(id)
			if err != nil {
				return nil, err
			}
			if err := cmp.Or(v.RequireAPIOwner(s.Address, s.Block().Source), checkUnlocked(s)); err != nil {
				return nil, err
			}
			p := state.Put{Address: s.Address, ID: s.ID, Name: s.Name}
			if s.Object != nil {
				p = s.Object.Edit()
			}
			p.Delete, p.Action, p.Task, p.Was = true, "delete", string(TaskDelete), s.Power
			SetAttribute(&p, attrMarkedError, "") // It may be restored.
			puts = append(append(puts, p), v.volumesDeletedWith(s)...)
		}
		return puts, nil
	})
}

// Unshelve places a shelved server anew. zone is nil to keep its zone, and host may be empty.
func (v *View) Unshelve(ctx context.Context, id string, zone *string, host string) error {
	return v.Change(ctx, id, Unshelve, func(_ *Server, p *state.Put) error {
		if zone != nil {
			p.Block.Instance.Zone = ""
		}
		return AsInvalid(v.setPlace(&Launch{Zone: *cmp.Or(zone, new(string)), Host: host}, p.Block.Instance))
	})
}

// Rescue boots a server from an image, by default its own.
func (v *View) Rescue(ctx context.Context, id, image string) error {
	return v.Change(ctx, id, rescue, func(s *Server, p *state.Put) error {
		if from := s.Have.BootImage; from != nil && image == "" {
			if v.ImageAt(from.Address) == nil {
				return Errorf(Invalid, "Instance %s needs a rescue image: its boot volume has none any more.", s.ID)
			}
			image = v.IDOf(from.Address)
		}
		p.Block.Instance.RescueImage = ""
		if image == "" {
			return nil
		}
		found, err := v.imageFor(image, nil)
		p.Block.Instance.RescueImage = found.Address
		return err
	})
}

// Rebuild is a request for a new root disk. Nil fields keep the server's current values.
type Rebuild struct {
	Image             string
	Password          Password // always replaces the old one
	Name, Hostname    *string
	Keypair, UserData *string
	Metadata          map[string]string
	Attributes        map[string]string // are set, or removed if empty
}

// Rebuild gives a server a new root disk. The old one goes to the trash.
func (v *View) Rebuild(ctx context.Context, id string, r Rebuild) error {
	return v.Change(ctx, id, rebuild, func(s *Server, p *state.Put) error {
		in := p.Block.Instance
		if s.BootVolume() != "" {
			return Errorf(Invalid, "Unable to rebuild a volume-backed server. Make a new one, with a new volume.")
		}
		image, err := v.imageFor(r.Image, v.State.Desired.Index.Flavors[in.Flavor])
		if err != nil {
			return err
		}
		if err := v.checkRebuildHardware(s, in, image.Block); err != nil {
			return err
		}
		in.Image, p.Ask, p.Name = image.Address, string(plan.AskRebuild), *cmp.Or(r.Name, &p.Name)
		if r.Hostname != nil {
			in.Name = HostName(*r.Hostname)
		}
		if r.Metadata != nil {
			in.Metadata = r.Metadata
		}
		for key, value := range r.Attributes {
			SetAttribute(p, key, value)
		}
		SetAttribute(p, AttrPasswordCleared, "")
		in.AdminPass, err = v.sealPassword(r.Password, in.IsWindows(image.Block))
		if err != nil {
			return err
		}
		if r.Keypair != nil {
			in.Keypair, err = v.keypairNamed(*r.Keypair)
			if err != nil {
				return err
			}
		}
		if r.UserData != nil {
			in.UserData, err = v.sealUserData(*r.UserData)
		}
		return cmp.Or(err, v.checkServerMetadata(s, in.Metadata))
	})
}

// Reboot restarts a running guest, also in a folder's stack. As in Nova, a hard reboot starts one that is off.
func (v *View) Reboot(ctx context.Context, id string, hard bool) error {
	s, err := v.Server(id)
	if err != nil {
		return err
	}
	t := Transition{Action: "reboot", From: []spec.Power{spec.Running}}
	if hard && s.Power == spec.Stopped {
		return v.Change(ctx, id, Transition{t.Action, TaskStart, Start.From, spec.Running}, nil)
	} else if hard {
		t.From = append(t.From, spec.Paused)
	} else if s.Fault != nil {
		t.From = nil
	}
	if err := cmp.Or(v.RequireOperator(), t.Check(s)); err != nil {
		return err
	}
	if err := v.Command(ctx, plan.Ask{Action: plan.AskReboot, Instance: s.Address, Hard: hard}); err != nil ||
		s.Power != spec.Paused && s.Fault == nil || s.Object == nil || s.Object.Block.Instance == nil {
		return err
	}
	return v.editServer(ctx, id, func(s *Server) (state.Put, error) { // It must not be paused again.
		p, err := v.PutOf(s)
		if err == nil {
			if p.Block.Instance.State == spec.Paused { // The controller may have paused the guest again already, so the task lasts until it runs.
				p.Task, p.Was = string(TaskRebootHard), spec.Paused
			}
			p.Block.Instance.State = spec.Running
			clearError(s, &p)
		}
		return p, err
	})
}

// maxConsoleLog is how much of a serial port's output is read, as in Nova.
const maxConsoleLog = 100 << 10

// ConsoleOutput returns the last lines of a server's serial output, or all that is kept if lines is negative.
func (v *View) ConsoleOutput(ctx context.Context, s *Server, lines int) ([]byte, error) {
	if err := v.RequireOperator(); err != nil {
		return nil, err
	}
	if s.Host == nil || s.Have.Phase == state.Building {
		return nil, Errorf(Conflict, "Instance %s is not ready", s.ID).Because(WrongState)
	}
	log, err := v.Controller.ConsoleLog(ctx, s.Address, maxConsoleLog)
	if err != nil || lines < 0 {
		return log, err
	}
	all := bytes.SplitAfter(log, []byte("\n")) // As in Nova, the unfinished last line counts even if it is empty.
	return bytes.Join(all[max(0, len(all)-lines):], nil), nil
}
