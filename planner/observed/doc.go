// Package observed describes hosts and their domains as they were last observed. A [Fleet] is the planner's second
// input, next to the record.
package observed
