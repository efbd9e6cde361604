// Package input holds what the planner was given: the record, the spec, the observations, the time and the options. No
// phase changes it. Begin at [Given], whose methods answer the questions that depend on the input alone.
package input
