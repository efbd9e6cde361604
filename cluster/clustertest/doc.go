// Package clustertest provides an in-memory Network for the members of a cluster under test. The network can be
// partitioned, delayed and healed. In a testing/synctest bubble its delays pass in virtual time.
//
// A cut link behaves like a pulled cable: nothing is refused, and sent bytes arrive only if the link is restored before
// the connection is closed. A closed Port behaves like a dead process: its connections are reset and dialling it is
// refused.
package clustertest
