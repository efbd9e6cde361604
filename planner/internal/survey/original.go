package survey

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RefuseOriginal refuses to bring a guest back from a backup if a host has a domain with its UUID. Even one that is off
// could be started, and its disks are newer than any backup.
func (l *Locator) RefuseOriginal(in *spec.Instance, uuid string) bool {
	for _, h := range l.hosts.All {
		for i := 0; h.Reachable && i < len(h.Observed.Domains); i++ {
			if d := &h.Observed.Domains[i]; d.UUID == uuid && !l.isOfFailedRestore(d) {
				l.draft.Fail(plan.Message{Code: plan.CodeNotRestored, Address: in.Address, Source: in.Source,
					Summary: fmt.Sprintf("%s can't be restored: %s has the original, as domain %s",
						in.Address, h.Name(), d.Name),
					Detail: []string{"If only the record was lost, run `novaplan takeover`, which keeps the guest's " +
						"newer data. Otherwise undefine that domain."}})
				return true
			}
		}
	}
	return false
}

// isOfFailedRestore reports whether a domain is only a definition that an earlier attempt has left on a dead host.
func (l *Locator) isOfFailedRestore(d *observed.Domain) bool {
	return d.Cluster == l.given.State.ClusterID && d.Power == observed.PowerOff && l.hasEnded(d.UUID)
}
