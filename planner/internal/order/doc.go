// Package order turns the jobs of a draft into a graph in which no intermediate step overcommits a host or breaks a
// group's policy. Begin at [Jobs].
//
// Placement has ensured that everything fits at the end. A host therefore needs care only if it is tight: it has
// departures, and its arrivals do not all fit before them. If there is such a host, the jobs are simulated on the
// current fleet, each as soon as it fits, and an arrival waits for the departures that it needed. Jobs that never fit
// form a cycle. A hop over a third host may break it; otherwise they are dropped and reported.
package order
