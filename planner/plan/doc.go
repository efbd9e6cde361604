// Package plan defines the planner's output, a [Plan], and the [Options] that shape it. It holds data only. Package
// planner computes plans, and has an alias for the types and constants here.
package plan
