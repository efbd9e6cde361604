// Package draft holds the plan while it is being made. Phases add jobs, changes and messages to a [Draft]; package
// order links the jobs, and package finish turns the draft into a plan.
package draft
