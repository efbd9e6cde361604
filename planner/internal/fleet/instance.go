package fleet

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Instance is a recorded instance together with its block and its domain, and the decisions about it that later phases
// need.
type Instance struct {
	Have   *state.Instance // as recorded
	Want   *spec.Instance  // its block; nil if it left the spec
	Host   *Host
	Domain *observed.Domain // its domain on Host; nil if missing or not yet located
	Row    int              // the position of Have among the recorded instances, if that is known

	MoveReason state.Reason // why it must leave its host, if it must
	Decidable  bool         // it was located, and the plan may change it
	MoveAsk    *plan.Ask    // the command that requests a migration, if any
	Resize     *Resize      // nil if it keeps its size
	Rebuilt    bool         // it gets a new root disk and config drive
	Recovers   bool         // a command replaces its lost disks, despite a rescue or an unconfirmed migration
	Restore    *Restore     // set if it is to leave a fenced host with the disks of a backup or its replica
	EvacuateTo spec.Address // the host that an evacuation names for it, if any
	// Shelved is set, and Host is nil, if the instance is shelved.
	Shelved *state.Shelved

	NewPools *state.Recovery // set if its restore on another host puts disks into other pools
}

// Restore is the decision about the disks of an instance that is restored on another host.
type Restore struct {
	Job     *state.BackupJob   // nil for a failover
	Replica *state.ReplicaCopy // the disks of a failover
	Doubt   string             // what is wrong with Replica; see state.Operation.Doubt
	At      time.Time          // of the data
	Disks   int                // that are replaced
	Details []string           // for its line of the plan
}

// Address returns the instance's address.
func (inst *Instance) Address() spec.Address {
	if inst.Want != nil {
		return inst.Want.Address
	}
	return inst.Have.Address
}

// Source returns the position of the instance's block, or the zero Source if it left the spec.
func (inst *Instance) Source() spec.Source {
	if inst.Want != nil {
		return inst.Want.Source
	}
	return spec.Source{}
}

// IsLostWithHost reports whether the instance is known to be on a fenced host. A frozen one is not.
func (inst *Instance) IsLostWithHost() bool {
	return inst.Host != nil && inst.Host.Mode() == spec.ModeFenced && inst.Have.Phase != state.Frozen
}

// FailsOver reports whether the instance is to leave its fenced host for its replica.
func (inst *Instance) FailsOver() bool { return inst.Restore != nil && inst.Restore.Replica != nil }

// IsRunningOrStopped reports whether the domain exists and is running, off or crashed. Operations that replace disks
// can start only from these states.
func (inst *Instance) IsRunningOrStopped() bool {
	d := inst.Domain
	return d != nil &&
		(d.Power == observed.PowerRunning || d.Power == observed.PowerOff || d.Power == observed.PowerCrashed)
}

// Assume lets the rest of the plan treat the guest as being in a power state, which an early job gives it.
func (inst *Instance) Assume(power observed.Power) {
	inst.Domain = new(*inst.Domain)
	inst.Domain.Power = power
}

// StateName returns the actual state in the words of the spec. The domain must exist.
func (inst *Instance) StateName() string {
	if inst.Have.Rescued() {
		return string(spec.Rescued)
	}
	return PowerName(inst.Domain.Power)
}

// PowerName returns a power state in the words of the spec.
func PowerName(p observed.Power) string {
	switch p {
	case observed.PowerOff:
		return "stopped"
	case observed.PowerSaved:
		return "suspended"
	}
	return string(p)
}

// PowerFor returns the power state of a domain whose instance is in the wanted state.
func PowerFor(want spec.Power) observed.Power {
	switch want {
	case spec.Stopped:
		return observed.PowerOff
	case spec.Paused:
		return observed.PowerPaused
	case spec.Suspended:
		return observed.PowerSaved
	}
	return observed.PowerRunning
}
