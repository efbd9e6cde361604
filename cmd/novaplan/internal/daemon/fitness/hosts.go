package fitness

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// HostFailure is a host that a follower can't log in to.
type HostFailure struct {
	Host spec.Address `json:"host"`
	Why  string       `json:"why"`
}

const (
	hostsPerRound  = 32
	hostInterval   = 15 * time.Minute // between two logins to a host that lets this member in
	hostRetry      = 30 * time.Second // and to one that doesn't
	failuresNeeded = 2
	// hostSettling is how long after a host's return the followers' failures may still stem from its absence.
	hostSettling   = 5 * time.Minute
	maxFailures    = 24 // in a report
	maxReasonBytes = 300
)

// HostTracker has a follower log in to the hosts, a few at a time. On the leader it knows which hosts are up, because
// only those say something about a follower. The zero value is ready.
type HostTracker struct {
	mu     sync.Mutex
	tried  map[spec.Address]attempt
	silent map[spec.Address]time.Time // when the leader last missed a host; zero if it never did
}

type attempt struct {
	uri, why string
	failures int // in a row
	due      time.Time
}

// TryHosts calls login for the hosts whose turn it is. An attempt that ctx interrupts doesn't count.
func (t *HostTracker) TryHosts(ctx context.Context, hosts []spec.Host, login func(context.Context, *spec.Host) error) {
	var trying sync.WaitGroup
	defer trying.Wait()
	for _, h := range t.listDue(hosts) {
		trying.Go(func() {
			err := login(ctx, h)
			t.mu.Lock()
			defer t.mu.Unlock()
			switch {
			case ctx.Err() != nil:
			case err == nil:
				t.tried[h.Address] = attempt{uri: h.URI, due: time.Now().Add(hostInterval)}
			default:
				t.tried[h.Address] = attempt{
					uri: h.URI, why: phrase.Truncate(err.Error(), maxReasonBytes),
					failures: t.tried[h.Address].failures + 1, due: time.Now().Add(hostRetry),
				}
			}
		})
	}
}

// listDue forgets what is outdated, and returns the hosts of a round: first those whose failure awaits confirmation,
// then those that have waited longest.
func (t *HostTracker) listDue(hosts []spec.Host) []*spec.Host {
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := map[spec.Address]attempt{}
	var unconfirmed, others []*spec.Host
	for i := range hosts {
		h := &hosts[i]
		if last := t.tried[h.Address]; last.uri == h.URI {
			kept[h.Address] = last
		}
		switch last := kept[h.Address]; {
		case last.due.After(time.Now()):
		case last.failures > 0 && last.failures < failuresNeeded:
			unconfirmed = append(unconfirmed, h)
		default:
			others = append(others, h)
		}
	}
	t.tried, t.silent = kept, nil
	slices.SortStableFunc(others, func(a, b *spec.Host) int { return kept[a.Address].due.Compare(kept[b.Address].due) })
	due := append(unconfirmed, others...)
	return due[:min(len(due), hostsPerRound)]
}

// Failures returns the first hosts that have refused this member repeatedly.
func (t *HostTracker) Failures() (all []HostFailure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	failed := map[spec.Address]string{}
	for host, last := range t.tried {
		if last.failures >= failuresNeeded {
			failed[host] = last.why
		}
	}
	for _, host := range slices.Sorted(maps.Keys(failed))[:min(len(failed), maxFailures)] {
		all = append(all, HostFailure{host, failed[host]})
	}
	return all
}

// NoteObservation takes the place of TryHosts on the leader. seen may be nil.
func (t *HostTracker) NoteObservation(seen *observed.Fleet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tried = nil
	if seen == nil {
		return
	}
	silent := make(map[spec.Address]time.Time, len(seen.Hosts))
	for host, h := range seen.Hosts {
		silent[host] = t.silent[host]
		if !h.Reachable {
			silent[host] = time.Now()
		}
	}
	t.silent = silent
}

// IsUp reports whether this member leads, and hasn't missed a host lately.
func (t *HostTracker) IsUp(host spec.Address) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, isObserved := t.silent[host]
	return isObserved && time.Since(last) > hostSettling
}
