package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// checkBackups reports the backup blocks that won't work. Unlike a plan, it measures the room that their copies take.
func (c *checker) checkBackups(ctx context.Context) (checks []planner.Check) {
	if c.Observed == nil {
		return nil
	}
	problems := planner.BackupProblems(c.State, c.Spec, c.Observed)
	var rest []*spec.Instance
	for i := range c.Spec.Instances {
		in := &c.Spec.Instances[i]
		if in.Backup != nil && !slices.ContainsFunc(problems, func(p planner.BackupProblem) bool {
			return p.Instance == in.Address && p.Host != ""
		}) {
			rest = append(rest, in)
		}
	}
	measured := make([]planner.BackupProblem, len(rest))
	loop.Parallel(len(rest), c.Parallel, func(i int) { measured[i] = c.checkRoomForCopy(ctx, rest[i]) })
	for _, p := range append(problems, measured...) {
		if p.Why != "" {
			checks = append(checks, planner.Check{Host: cmp.Or(p.Host, "controller"), Name: "backup blocks",
				Status: statusOf(attention.BackupFailing), Detail: fmt.Sprintf("%s: %s", p.Instance, p.Why)})
		}
	}
	for _, p := range planner.RestoreProblems(c.State, c.Spec, c.Observed) {
		checks = append(checks, planner.Check{Host: cmp.Or(p.Host, "controller"), Name: "restores",
			Status: planner.CheckWarning, Detail: fmt.Sprintf("%s: %s", p.Instance, p.Why)})
	}
	return checks
}

// checkRoomForCopy returns a problem if the copy of an instance doesn't fit. Other checks report read errors.
func (c *checker) checkRoomForCopy(ctx context.Context, in *spec.Instance) (problem planner.BackupProblem) {
	have, placed := c.State.Instances.Get(string(in.Address))
	at := slices.IndexFunc(c.Spec.Hosts, func(s spec.Host) bool { return placed && s.Address == have.Host })
	if at < 0 || c.info(&c.Spec.Hosts[at]).UUID == "" || planner.IsBackupStreamed(in.Backup) {
		return problem
	}
	h, err := c.hosts.Connect(ctx, &c.Spec.Hosts[at])
	if err != nil {
		return problem
	}
	h = timed.Wrap(h, timed.Limits{Call: c.Timeout})
	disks, into := planner.BackupCopy(c.Spec, in.Backup, have)
	if in.Backup.HasPlace() {
		disks = backup.DisksThatMustFit(c.State, have, disks, into, false)
	}
	pool, err := observe.PeekPool(ctx, h, disk.HostPool(into))
	if err != nil {
		return problem
	}
	open := func(hypervisor.Pool) (hypervisor.Host, error) { return h, nil }
	needed, err := transfer.CopyBytes(ctx, open, have, disks, pool.Available)
	if err == nil && needed > pool.Available {
		return planner.BackupProblem{Instance: in.Address, Host: have.Host, Why: fmt.Sprintf(
			"a copy takes up to %d MiB, and pool %s has %d left: free some, or give the backup block another pool",
			needed>>20, into.Dir(), pool.Available>>20)}
	}
	return problem
}
