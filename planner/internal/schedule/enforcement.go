package schedule

import (
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// reliances returns the value of [placement.Request.Reliances] for a block.
func (pk *Picker) reliances(in *spec.Instance) []observed.Reliance {
	if !pk.hasBypasses {
		return nil
	}
	return port.Reliances(pk.given, in)
}

// askForEnforcement keeps a guest that moves off the hosts that wouldn't enforce its security groups or VLANs. If no
// other host takes it, a guest that is down, or unprotected already, may go to such a host, which then needs attention.
func (pk *Picker) askForEnforcement(q *placement.Request, inst *fleet.Instance) {
	q.Reliances = pk.reliances(inst.Want)
	if q.Reliances == nil {
		return
	}
	from := pk.future.Find(inst.Have.Host)
	isProtected := inst.Shelved == nil && !inst.IsLostWithHost() && inst.Restore == nil && from >= 0 &&
		pk.hosts.All[from].Reachable && pk.future.Hosts[from].WouldIgnore(q.Reliances) == ""
	if !isProtected && pk.Index.Pick(q) < 0 {
		q.Reliances = nil
	}
}
