package diff

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/observed"
)

// Residents returns the recorded instances of all stacks that are on a host of the spec, in order of address. Those
// are Decidable that are certainly where and as the record says, and that the plan may move. It reports nothing.
func Residents(given *input.Given, holds input.Holds, hosts *fleet.Hosts) (all []*fleet.Instance) {
	unused := draft.New(given)
	locator := survey.Domains(given, hosts, unused)
	for _, in := range given.State.Instances.All() {
		inst := &fleet.Instance{Have: in, Want: given.Index.Instances[in.Address], Host: hosts.Get(in.Host), Row: len(all)}
		if inst.Host == nil || inst.Host.Spec == nil {
			continue
		}
		all = append(all, inst)
		if inst.Host.IsOutOfReach() || !locator.Find(inst) || inst.Domain == nil || inst.Want == nil {
			continue
		}
		d := inst.Domain
		isHeld := holds.Lists(in.Address) || holds.Lists(in.Host) || len(given.Options.Asks) > 0 ||
			given.IsTenant() && !given.Owns(in.Address)
		inst.Decidable = !isHeld && in.Phase == state.Active && !d.Migrating && !d.Held && d.Cluster != "" &&
			d.Power != observed.PowerIncoming && len(d.OtherDisks(given.State, in)) == 0 &&
			!guard.RefuseOtherGuest(unused, inst) && !guard.RefuseFormerDisk(given, unused, inst)
	}
	return all
}
