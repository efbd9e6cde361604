// Package connections keeps the controller's connections to hosts. It also finds what a connection needs: the block of
// a host and the login of a Ceph pool, even after they have left the spec.
//
// [Set.Host] reaches a host as the applied spec says. [Set.Connect] takes any block, such as a proposed one, and its
// caller uses [Set.Hold] to keep that connection open.
package connections
