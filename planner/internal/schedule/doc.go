// Package schedule connects instances to package placement. A [Picker] builds the request of an instance, picks a host
// for it in the fleet as it will be, and judges whether its current host is still right. It adds nothing to the plan.
package schedule
