// Package budget limits the memory and the processors that requests in flight may use, so that large requests can
// neither exhaust the server nor delay raft's heartbeats. Begin at Budget.Reserve; cost.go has the estimates.
package budget
