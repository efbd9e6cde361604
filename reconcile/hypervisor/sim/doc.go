// Package sim is the simulated driver: a World of hosts with sim:// URIs, whose domains, disks and migrations behave
// like libvirt's, and whose calls can be made to fail, lag or get lost. Begin at World in world.go; fault.go injects
// faults, and World.Truth exposes the real state to tests.
//
// The world is independent of its controller. A world from Open writes each change to its journal before the caller
// gets a response, so a killed controller finds its hosts as it left them. A world from New stays in memory. Work in
// progress, such as a boot, a shutdown or a migration, is stored with its absolute end time, so it also completes while
// no process runs.
//
// # Content
//
// A disk has a few blocks, which World.WriteDisk fills and World.ReadDisk and World.ReadFile read. They follow backing
// chains and every kind of copy; see data.go. layers.go and merge.go lay files over others and merge them.
// outsiders.go and paths.go do what other tools and people do to disks. World.Follow reports every change
// of a domain or a file with its cause; see steps.go.
//
// # Ceph pools and volume groups
//
// They exist wherever a path names them. Their volumes are called devices here; see raw_pools.go, ceph.go and
// volume_group.go.
//
// # Fencing
//
// The World is also the hosts' power switches (switches.go), and each host renews a lease (leases.go).
//
// # Time
//
// The world's only clock is package time, so inside a testing/synctest bubble it runs in virtual time.
// Options.TimeScale speeds work up, and the zero Options make everything instant.
//
// # Holds
//
// A test in real time catches an operation midway with the verbs hold, await and release of DoIn; see Usage. A hold
// applies to every process that opens the folder with Open, until it is released. Copies from OpenCopy ignore it, so
// plans and status go on. The calls of a killed process count as waiting until the next Open.
//
// # The path of a call
//
// A call first waits at the holds that match it. It is admitted if the host is reachable, and matched against the
// faults. It arrives at the host's libvirtd now or later, and waits there while libvirtd hangs. Then it runs as one
// transaction, whose changes are journalled before responses and events are sent. The call runs even if its caller has
// gone by then, which is the case that a controller must survive.
//
// Calls in transit or queued at a hung libvirtd exist only in memory. They are lost with the process that holds the
// World, as a real call is when both ends lose power.
package sim
