package apistack

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// staleFilter is the backoff of a server whose filter lacks the present members of a group.
type staleFilter struct {
	had   []string // its member rules
	next  time.Time
	delay time.Duration
}

// refreshMembers plans for the servers whose member rules are out of date, and returns when to try again. No change
// stays open for this, or a host that is away would hold up every new member.
func (l *loop) refreshMembers(ctx context.Context) (next time.Time) {
	st, now, before := l.Record.State(), time.Now(), l.stale
	if st.Objects.Len() == 0 || !st.Whole().HasRemoteGroups() {
		return next
	}
	l.stale = map[spec.Address]staleFilter{}
	members, inWork, due := st.Membership(st.Desired, st.Open()), st.InWork(), map[string][]*state.Object{}
	for address, o := range st.Objects.All() {
		in := st.Desired.Index.Instances[o.Address]
		have, ok := st.Instances.Get(address)
		if !ok || in == nil || have.Security == nil || o.Change != nil || !st.OwnedByAPI(o.Address.Tenant()) {
			continue
		}
		if rules, _ := members.RulesOf(in); slices.Equal(rules, have.Security.MemberRules) && !have.Security.Unsure {
			continue
		}
		s := before[o.Address]
		if !slices.Equal(s.had, have.Security.MemberRules) {
			s = staleFilter{had: have.Security.MemberRules}
		}
		if !inWork[o.Address] && !now.Before(s.next) {
			due[o.Address.Tenant()] = append(due[o.Address.Tenant()], o)
			s.delay = min(max(2*s.delay, minRetry), maxRetry)
			s.next = now.Add(s.delay)
		}
		if l.stale[o.Address] = s; s.next.After(now) && (next.IsZero() || s.next.Before(next)) {
			next = s.next
		}
	}
	for _, tenant := range slices.Sorted(maps.Keys(due)) {
		opts := planner.Options{Tenant: tenant, AllowPartial: true}
		opts.Hold = holdsFor(l.Record.State(), tenant, due[tenant])
		if _, err := l.Carry(ctx, opts, tagWithRequests); err != nil && ctx.Err() == nil {
			l.Log.Warn("can't update the members of security groups", "stack", tenant, "error", err)
		}
	}
	return next
}
