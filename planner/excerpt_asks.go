package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Touched returns the guests that some one-off commands work on, and the volumes, snapshots and backups that they name.
// A command that only tends a snapshot or a backup touches the host of its guest, but not the guest. It returns nil if
// a command names nothing that the record has, or may concern any guest or host.
func Touched(st state.State, asks []plan.Ask) (all []spec.Address) {
	for i := range asks {
		found := touchedBy(st, &asks[i])
		if len(found) == 0 {
			return nil
		}
		all = append(all, found...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func touchedBy(st state.State, ask *plan.Ask) []spec.Address {
	named := ask.Instance
	withHostOf := func(guest spec.Address) []spec.Address { return append(st.HostsAmong([]spec.Address{guest}), named) }
	switch ask.Action {
	case plan.AskUndelete, plan.AskScanBackups, plan.AskMoveSnapshot:
		return nil
	case plan.AskDiscard:
		if s, ok := st.Snapshots.Get(string(named)); ok {
			return withHostOf(s.Instance)
		}
		return nil
	case plan.AskVerifyBackup, plan.AskDiscardBackup, plan.AskHoldBackup, plan.AskReleaseBackup:
		if b, ok := st.Backups.Get(named.Label()); ok {
			return withHostOf(b.Instance)
		}
		return nil
	}
	if v, ok := st.Volumes.Get(string(named)); ok && v.Instance != "" {
		return []spec.Address{named, v.Instance}
	}
	return st.GuestsAt(named)
}
