package backup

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
func sortByUrgency(due []*dueCopy) {
	deadline := func(b *dueCopy) time.Time { return b.Due.Add(min(b.Rules.Interval, day)) }
	slices.SortStableFunc(due, func(a, b *dueCopy) int {
		return cmp.Or(deadline(a).Compare(deadline(b)), a.Last.Compare(b.Last))
	})
}

// selectStartable returns the backups that can begin at once. The drift controller queues no others, because an
// instance with a queued backup isn't repaired, and the backup ahead of it may take hours.
func selectStartable(given *input.Given, due []*dueCopy) (startable []*dueCopy) {
	if given.State.IsPoolWritingFull(given.Spec.Backup.WithDefaults()) {
		due = slices.DeleteFunc(due, func(b *dueCopy) bool { return b.Rules.Pool != "" })
	}
	others, streams := countTurns(given, false), countTurns(given, true)
	picked := map[*dueCopy]bool{}
	for rank := range lastRank + 1 {
		for _, b := range due {
			t := others
			if b.Rules.Bucket != "" {
				t = streams
			}
			if owner := b.Address.Tenant(); !picked[b] && t.isFree(b.host) && t.rank(owner, b.host) <= rank {
				t.take(owner, b.host)
				picked[b], startable = true, append(startable, b)
			}
		}
	}
	return startable
}

// turns counts the backups that read disks.
type turns struct {
	limits           spec.BackupLimits
	onHost, storing  map[spec.Address]int
	byStack          map[string]int
	total, ofTenants int
	last             map[spec.Address]*state.Operation // by host, the backup that has begun last
}

// countTurns counts either the backups of which State.StreamsToBucket is true, or the others.
func countTurns(given *input.Given, toBucket bool) *turns {
	t := &turns{
		limits: given.Spec.Backup.WithDefaults(), onHost: map[spec.Address]int{}, storing: map[spec.Address]int{},
		byStack: map[string]int{}, last: map[spec.Address]*state.Operation{},
	}
	for _, op := range given.State.Operations.All() {
		if given.State.StreamsToBucket(op) != toBucket {
			continue
		}
		if shown := op.WithGuest(); shown.ReadsForBackup() &&
			(t.last[shown.From] == nil || op.Started.After(t.last[shown.From].Started)) {
			t.last[shown.From] = op
		}
		switch host := given.State.BackupHost(op); {
		case op.IsStoring():
			t.storing[op.From]++
		case host == "" || op.Phase.Final():
		case !op.IsScheduledCopy():
			// A scheduled backup lines up behind one that a tenant has asked for, so that it precedes the next.
			if op.Phase != state.Pending && op.Owner() == "" {
				t.onHost[host]++
			}
		case given.Observed.Hosts[host] == nil || !given.Observed.Hosts[host].Reachable:
			t.onHost[host]++ // One that waits for a dead host must not use up the turns of the others.
		default:
			t.take(op.Owner(), host)
		}
	}
	return t
}

func (t *turns) isFree(host spec.Address) bool {
	most := t.limits.ParallelPerHost
	return t.total < t.limits.ParallelTotal && t.onHost[host] < most && t.onHost[host]+t.storing[host] < 2*most
}

func (t *turns) take(owner string, host spec.Address) {
	t.onHost[host]++
	t.byStack[owner]++
	t.total++
	if owner != "" {
		t.ofTenants++
	}
}

const lastRank = 2

// rank returns how far a stack's backups stand back, however urgent they are, because short intervals would otherwise
// get a tenant every turn. Tenants go after the host stack if they had the host's last turn, or have half of the
// fleet's. A tenant of which that is true by itself goes after the other tenants too.
func (t *turns) rank(owner string, host spec.Address) int {
	lastOwner := ""
	if op := t.last[host]; op != nil {
		lastOwner = op.Owner()
	}
	switch {
	case owner == "":
		return 0
	case lastOwner == owner, 2*t.byStack[owner] >= t.limits.ParallelTotal:
		return lastRank
	case lastOwner != "", 2*t.ofTenants >= t.limits.ParallelTotal:
		return 1
	}
	return 0
}
