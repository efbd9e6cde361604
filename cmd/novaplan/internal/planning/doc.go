// Package planning obtains a plan from a controller. It loads the spec, seals its secrets, requests the plan, and shows
// or saves it; package planner computes the plan itself.
//
// Begin with Plan, which takes all these steps, and with Proposal, which holds their results. OpenSaved reads a plan
// file.
package planning
