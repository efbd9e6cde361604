// Package reconcile makes the hosts match the approved spec. Its [Controller] is the entry point to everything below
// this directory:
//
//   - [Controller.Plan] observes the hosts (package observe) and calls the planner.
//   - [Controller.Approve] commits a plan to the record. An offered spec is committed without a user, if the policy
//     allows it.
//   - [Controller.Run] executes the record's operations (package operation).
//   - [Controller.Housekeeping] deletes stale definitions, expired trash and unused images (package housekeeping).
//   - [Controller.RunDriftController], [Controller.Takeover] and [Controller.Doctor] run the packages driftcontrol,
//     remedy/takeover and doctor.
//   - [Controller.ReadDisk] reads a disk for a download, from a backup, a snapshot or a temporary copy.
//   - [Controller.Lead] runs all tasks of a leader (package task), in the server and in the simulation.
//
// The controller has no state that it can't afford to lose: everything that matters is in the record or on the hosts.
// The record always comes first. An operation is started in the record, under this leader's epoch, before any host is
// changed, and is finished in the record only after the hosts were read back.
//
// The name of each file here begins with its subject: plan, approve, offer, run, housekeeping, images, and so on. Most
// files only connect the controller to one of the folders, which from the top down are:
//
//	driftcontrol  repairs differences without a user
//	fencing       proves that a silent host is off
//	site          shuts all guests down before a loss of power
//	remedy        the commands that lead out of a freeze or a lost record
//	housekeeping  deletes what is no longer needed
//	doctor        checks how hosts are set up
//	apistack      plans for OpenStack and EC2 clients
//	extscheduler  asks an external scheduler
//	observe       reads hosts, and judges whether a guest can move
//	operation     the steps of each action
//	replica       keeps the replicas of local disks up to date
//	hostwork      the checks that all work on hosts needs
//	transfer      copies disks that nothing writes to
//	firmware      keeps UEFI variables and TPM state
//	backup        the files of backups, and their tending
//	dhcp          tells DHCP servers the guests' addresses
//	disk          volumes, images and config drives, and the one gate that deletes
//	hypervisor    the drivers
//
// The parts that only the controller and those folders use are below internal:
//
//	chore        keeps labels, Ceph logins, firmware copies and PCI addresses up to date
//	queue        decides which operation gets a worker next
//	progress     passes the reports of operations on to followers
//	connections  keeps the connections to hosts
//	reach        finds a host through which to work on a file
//	commit       proposes commands to the record
//
// The other families of files stay in this package. Those of observation, plan, approve, offer, roll and fence, and the
// rebalance, call one another and share the controller's locks, so a package for one would need most of the controller.
// The files of run are the loop and its workers, which tell nearly every other part how an operation has ended. The
// table of chores in housekeeping.go is wiring. The files of guest, download and selfcheck are methods that the server
// calls, so a package would only add a forwarding method for each. Those of images are short helpers of plans and
// offers, and share little with each other.
//
// DESIGN.md explains epochs and the accounting of disk space.
package reconcile
