// Package conformance is the test suite that every driver of the hypervisor port must pass. It checks the promises made
// in the port's comments, so callers can rely on them with real and simulated hosts alike. A driver's test calls Run
// with a Fixture.
//
// The guests have blank disks and never get past their firmware. That is enough to exercise a hypervisor, and is fast
// even without hardware virtualisation.
package conformance
