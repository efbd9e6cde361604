// Package fleet joins the three views of a host or instance: wanted by the spec, kept in the record, and observed.
// Phases pass [Host] and [Instance] to each other. [Current] turns them into the picture that package placement works
// on.
package fleet
