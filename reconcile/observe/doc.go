// Package observe reads the state of hosts: their hardware, domains, pools and claims. It changes nothing on a host.
// Hosts are observed in parallel, each with its own deadline, so an unresponsive host doesn't hold up the others and is
// merely marked unreachable in the result.
//
// Begin at Observer.Observe. Merge updates an observation with later ones of some of its hosts.
package observe
