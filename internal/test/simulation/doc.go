// Package simulation runs a whole cluster in virtual time under random faults and checks its invariants. The cluster
// has three or five members with durable logs, a controller on the leader, and simulated hypervisors.
//
// The package contains only tests. Begin with simulate in simulation_test.go. README.md describes the faults,
// the checks, and how to repeat a seed.
package simulation
