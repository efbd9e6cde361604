package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// RollStep is a request from the roll command to the controller.
type RollStep string

// The steps. Between them the command applies plans with RollOptions.Continue, and has the hosts serviced.
const (
	RollBegin  RollStep = "begin"  // record the waves of a plan; the first begins to drain
	RollResume RollStep = "resume" // take over from an earlier command; hosts that weren't serviced drain again
	RollEmpty  RollStep = "empty"  // verify that the draining hosts are empty, and release them for service
	RollCheck  RollStep = "check"  // see whether serviced hosts have rebooted and are healthy
	RollNext   RollStep = "next"   // put the wave back to work, and begin the next one
	RollEnd    RollStep = "end"    // forget the roll, however far it has come
)

// RollRequest asks for a step.
type RollRequest struct {
	Step    RollStep
	Version uint64 // of the roll as the caller knows it
	By      string
	Hosts   []string // for RollCheck: the names of those whose service has ended

	// For RollBegin: the options and the digest of the plan that the user saw.
	Options               plan.Options
	Digest                string
	NoReboot, NoRebalance bool // RollResume may set these too
}

// RollResult is the outcome of a step.
type RollResult struct {
	Roll *state.Roll // nil once it has ended
	// Waits says, by name, why a host has not reached its next stage: "doesn't answer".
	Waits map[string]string
}

// NotRebooted is the entry of RollResult.Waits for a host that still runs as it did before its service.
const NotRebooted = "has not rebooted"
