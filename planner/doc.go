// Package planner decides what has to be done so that the fleet matches the spec.
//
// [Compute] is a pure function of the record, the observations of the hosts, and a time. Preview, apply, simulation
// and what-if all call it, and nothing else decides:
//
//	preview := Compute(Propose(state, spec, options), observed, now, options)
//
// The resulting [plan.Plan] lists the changes with their reasons, the instances that cannot be placed, and the graph of
// operations that an approval commits. [Judge] decides whether a plan may be approved automatically, and [Explain]
// tells why one instance is on its host.
//
// The data types are defined, and their fields documented, in the packages [plan], [observed] and [placement].
// DESIGN.md describes the phases of Compute.
package planner
