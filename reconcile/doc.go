// Package reconcile makes the hosts match the approved spec. Its [Controller] is the entry point to everything below
// this directory:
//
//   - [Controller.Plan] observes the hosts (package observe) and calls the planner.
//   - [Controller.Approve] commits a plan to the record. [Controller.Offer] does so without a user, if the policy
//     allows it.
//   - [Controller.Run] executes the record's operations (packages operation and recovery).
//   - [Controller.Housekeeping] deletes stale definitions, expired trash and unused images (packages sweep, trash and
//     imagecache).
//   - [Controller.RunDriftController], [Controller.Takeover] and [Controller.Doctor] run the packages driftcontrol,
//     takeover and doctor.
//   - [Controller.Lead] runs all tasks of a leader (package task), in the server and in the simulation.
//
// The controller has no state that it can't afford to lose: everything that matters is in the record or on the hosts.
// The record always comes first. An operation is started in the record, under this leader's epoch, before any host is
// changed, and is finished in the record only after the hosts were read back.
//
// DESIGN.md explains epochs and the accounting of disk space.
package reconcile
