package apistack

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	loops "github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// refreshesPerHost limits the open updates of member rules. One new member outdates the filters of all others, and
// operations start in the order of their approval, so clients' requests would otherwise wait for all of them.
const refreshesPerHost = 4

// busyRefreshRest slows those updates while requests are open, since each may outdate the filters again.
const busyRefreshRest = 2 * time.Second

// staleFilter is a server whose filter lacks the present members of a group.
type staleFilter struct {
	object *state.Object
	host   spec.Address
	had    []string  // its member rules
	next   time.Time // since when it may be planned for
	tries  int       // how often it has been planned for
}

// refreshMembers plans for the servers whose member rules are out of date, and returns when to try again. No change
// stays open for this, or a host that is away would hold up every new member.
func (l *loop) refreshMembers(ctx context.Context) (next time.Time) {
	st, now := l.Record.State(), time.Now()
	if st.Objects.Len() == 0 || !st.Whole().HasRemoteGroups() {
		return next
	}
	if next := l.refreshed.Add(busyRefreshRest); len(l.open) > 0 && now.Before(next) {
		return next
	}
	defer func() { l.refreshed = time.Now() }()
	stale := l.findStale(st, now)
	inWork, open, due := st.InWork(), l.countRefreshes(st), map[string][]*state.Object{}
	for _, s := range stale {
		// Retries pass the limit and fall on common times, so that all guests of a host that is away cost one plan.
		a, hasTurn := s.object.Address, s.tries > 0 || open[s.host] < refreshesPerHost
		if hasTurn && !inWork[a] && !now.Before(s.next) {
			open[s.host]++
			due[a.Tenant()] = append(due[a.Tenant()], s.object)
			s.tries++
			delay := loops.Delay(s.tries, minRetry, maxRetry)
			s.next = now.Add(delay).Truncate(delay)
		}
		if s.next.After(now) && (next.IsZero() || s.next.Before(next)) {
			next = s.next
		}
	}
	for _, tenant := range slices.Sorted(maps.Keys(due)) {
		opts := plan.Options{Tenant: tenant, AllowPartial: true}
		opts.About, opts.Hold = scopeOf(l.Record.State(), tenant, due[tenant])
		if _, err := l.Carry(ctx, opts, tagWithRequests); err != nil && ctx.Err() == nil {
			l.Log.Warn("can't update the members of security groups", "stack", tenant, "error", err)
		}
		next = now.Add(minRetry) // If the plan was empty, no change of the record gives the others their turn.
	}
	return next
}

// findStale updates l.stale, and returns its entries with the one that has waited longest first.
func (l *loop) findStale(st state.State, now time.Time) (stale []*staleFilter) {
	members, before := st.Membership(st.Desired, st.Open()), l.stale
	l.stale = make(map[spec.Address]*staleFilter, len(before))
	for address, o := range st.Objects.All() {
		in := st.Desired.Index.Instances[o.Address]
		have, ok := st.Instances.Get(address)
		if !ok || in == nil || have.Security == nil || o.Change != nil || !st.OwnedByAPI(o.Address.Tenant()) {
			continue
		}
		if st.IsHeld(o.Address.Tenant()) {
			continue
		}
		if rules, _ := members.RulesOf(in); slices.Equal(rules, have.Security.MemberRules) && !have.Security.Unsure {
			continue
		}
		s := before[o.Address]
		if s == nil || !slices.Equal(s.had, have.Security.MemberRules) {
			s = &staleFilter{had: have.Security.MemberRules, next: now}
		}
		s.object, s.host = o, have.Host
		l.stale[o.Address], stale = s, append(stale, s)
	}
	slices.SortStableFunc(stale, func(a, b *staleFilter) int { return a.next.Compare(b.next) })
	return stale
}

// countRefreshes returns how many of the updates that refreshMembers has planned are open on each host.
func (l *loop) countRefreshes(st state.State) map[spec.Address]int {
	open := map[spec.Address]int{}
	for op := range st.Open() {
		if s := l.stale[op.Instance]; s != nil && s.tries > 0 && op.Action == state.Redefine {
			open[s.host]++
		}
	}
	return open
}
