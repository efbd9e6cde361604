// Package daemon runs the controller as a service, alone or as a member of a raft cluster.
//
// Run opens the record and the listeners. followLeadership then replaces the activeController whenever leadership
// changes, and apiBackend routes each API call to the current one.
package daemon
