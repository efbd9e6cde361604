// Package hypervisor is the port through which novaplan reaches hosts. It defines the interfaces that a driver
// implements (start with Driver and Host), the plain data they exchange, and the errors that callers act on.
//
// There are two drivers, hypervisor/libvirt for real hosts and hypervisor/sim for simulated ones, and both pass the
// suite in hypervisor/conformance. Every method is safe for concurrent use, takes its deadline from ctx, and is
// idempotent if its comment says so.
//
// One rule shapes the errors: a call whose reply is lost may still take effect at any later time. Such a call returns
// ErrUnknown, never a plain failure, and the caller must observe the host before it does anything else.
package hypervisor
