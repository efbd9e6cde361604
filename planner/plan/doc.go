// Package plan defines the planner's output, a [Plan], and the [Options] that shape it. It holds data only. Package
// planner computes plans.
package plan
