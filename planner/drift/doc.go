// Package drift finds the differences between a host and the record that no plan caused, and holds the policy for each
// kind: repair, report or ignore. Begin at [Baseline.At] and [PolicyFor]. [Gaps] reads from a plan what is not reached
// of the applied spec.
//
// Like the planner, it is pure. It compares one host at a time, so that watching a fleet costs only as much as the
// hosts that changed. How a finding is repaired is decided by planner.Compute alone.
package drift
