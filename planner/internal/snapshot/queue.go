package snapshot

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

const day = 24 * time.Hour

// sortByUrgency puts the backups first whose next one would be due soonest. So those that missed a night come before
// tonight's, and hourly ones don't wait for all nightly ones. The others keep the order of the night before.
func sortByUrgency(due []*backup) {
	deadline := func(b *backup) time.Time { return b.Due.Add(min(b.Rules.Interval, day)) }
	slices.SortStableFunc(due, func(a, b *backup) int {
		return cmp.Or(deadline(a).Compare(deadline(b)), a.Last.Compare(b.Last))
	})
}

// selectStartable returns the backups that can begin at once. The drift controller queues no others, because an
// instance with a queued backup isn't repaired, and the backup ahead of it may take hours.
func selectStartable(given *input.Given, due []*backup) (startable []*backup) {
	limits, onHost := given.Spec.Backup.WithDefaults(), map[spec.Address]int{}
	free := limits.ParallelTotal
	for op := range given.State.Open() {
		host := given.State.BackupHost(op)
		if op.Phase != state.Pending || op.MakesBackup() {
			onHost[host]++
		}
		// One that waits for a dead host must not use up the turns of the others.
		if h := given.Observed.Hosts[host]; op.MakesBackup() && h != nil && h.Reachable {
			free--
		}
	}
	for _, b := range due {
		if len(startable) < free && onHost[b.host] < limits.ParallelPerHost {
			onHost[b.host]++
			startable = append(startable, b)
		}
	}
	return startable
}
