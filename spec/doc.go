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
// # Adding an attribute to instance
//
// The compiler finds none of these places. [Instance.Display] is an example that touches them all.
//
//   - Here: a field that is omitted when zero, so that existing specs keep their digests.
//   - spec/lang: a row in instanceTable, and the name in ignorableAttributes.
//   - cluster/state: LevelOf, because older members can't read the field. Controller.Submit in reconcile checks the
//     level of pending plans separately.
//   - planner: ignorable, for ignore_changes; settingChanges in internal/inplace, if an edit needs no operation;
//     guestEdits in internal/oneoff, if users expect a reboot to apply it; attributeEdits in the tests.
//   - If it restricts hosts: a filter in planner/placement, Request and its facts, and requestKey in
//     planner/internal/schedule. The last two are cache keys.
//   - If it shapes the domain: Runner.definition in reconcile/operation, hypervisor.Definition, both drivers and their
//     conformance suite.
package spec
