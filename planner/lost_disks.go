package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// AdviseWithoutBase returns the sentences that lead out if the backing file of an instance's disk is gone for good.
func AdviseWithoutBase(st state.State, in *state.Instance, d state.Disk, isActive bool) string {
	return survey.AdviseWithoutBase(st, in, d, isActive)
}

// DiskLoss describes the disks that an instance's host doesn't find, as plans do.
type DiskLoss struct {
	Problem, Remedy string // clauses
}

// FindDiskLosses returns the instances that may have lost disks. Evidently unmounted pools don't count.
func FindDiskLosses(st state.State, obs *observed.Fleet) map[spec.Address]DiskLoss {
	var given *input.Given
	losses := map[spec.Address]DiskLoss{}
	for _, h := range st.Hosts.All() {
		seen := obs.Hosts[h.Address]
		if seen == nil || len(seen.Absent)+len(seen.Idle) == 0 || Replaced(st, h.Address, seen.Inventory) {
			continue
		}
		if given == nil {
			given = input.New(st, obs, obs.At, plan.Options{})
		}
		for _, in := range given.InstancesOn(h.Address) {
			var domain *observed.Domain
			if i := slices.IndexFunc(seen.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID }); i >= 0 {
				domain = &seen.Domains[i]
			}
			if loss := survey.FindLoss(given, in, domain); loss.MayBeFinal() && st.Busy(in.Address) == nil {
				losses[in.Address] = DiskLoss{loss.Problem(), loss.Remedy()}
			}
		}
	}
	return losses
}
