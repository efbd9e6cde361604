// Package port gives the NICs of an instance what Neutron keeps in a port: a MAC address and an IP address, from an
// [Allocator], and the security settings, through [ApplySecurity]. [OrderHandovers] passes addresses from one instance
// to another.
package port
