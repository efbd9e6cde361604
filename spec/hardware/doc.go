// Package hardware decides which of a host's CPUs, NUMA cells, huge pages and PCI devices a guest gets, as Nova does.
//
// [Parse] reads a flavor and an image into [Needs]. [NewOffer] narrows a host's [Topology] by its [Config]. [Fit] finds
// an [Assignment] beside those that other guests hold, and [Conflict] checks a given one.
//
// The package is pure. Its values are stored and shared, so nothing may change one after it is made.
package hardware
