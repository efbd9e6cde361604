// Package convert translates between package wire and the types of the spec, the planner and the record. Functions
// named From... produce wire types. Begin at FromPlan.
package convert
