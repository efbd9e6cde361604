// Package login tells people how to get into the instances that a plan creates, and warns if it sees no way.
//
// It runs in the command and not in the planner, which sees user data only once that is sealed.
package login
