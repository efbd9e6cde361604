// Package spec defines the desired state as plain, serialisable data: the result of evaluating a folder of *.np.hcl
// files. Begin with [Spec] and [Instance].
//
// The package doesn't depend on HCL, libvirt or raft. Package spec/lang produces a Spec, the replicated record stores
// it, and the planner reads it.
//
// Order matters: every slice in a Spec is in spec order (by file name, position in the file, then for_each key or count
// index), and that order decides placement and breaks ties. Blocks refer to each other by Address, never by pointer, so
// a Spec can be encoded, compared and stored in parts.
//
// CONTRIBUTING.md lists the steps for adding an attribute to instances.
package spec
