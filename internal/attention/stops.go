package attention

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// addBrokenStops lists the guests that run against a recorded stop. Only a stop is a reason to wait for another
// observation, because no other operation boots such a guest.
func (f *finder) addBrokenStops() {
	stopped := f.State.RecordedStops()
	if len(stopped) == 0 {
		return
	}
	lastStop := f.findLastEnds(func(op *state.Operation) bool { return op.Action == state.Stop })
	for _, in := range stopped {
		a, domains := in.Address, f.active[in.UUID]
		at := slices.IndexFunc(domains, func(d activeDomain) bool { return d.Power == observed.PowerRunning })
		if at < 0 {
			if o := f.Seen.Hosts[in.Host]; o == nil || !o.Reachable || len(domains) > 0 { // A backup may pause it.
				f.leaveUndecided(a, StopBroken)
			}
			continue
		}
		host := domains[at].host
		if lastStop[a].After(f.Seen.Hosts[host.Address].LastSeen) {
			f.leaveUndecided(a, StopBroken)
			continue
		}
		stop := advise.Command("stop %s -hard", a)
		if want := f.State.Desired.Index.Instances[a]; want != nil && want.Locked != "" && !in.RecordedStop.Fleet {
			stop = advise.Command("stop %s -hard -despite-lock", a)
		}
		remedy := stop + " cuts its power, and " + advise.Command("start %s", a) + " ends the stop"
		if in.Phase == state.Frozen {
			remedy = "nothing stops it while it is frozen: begin with " + advise.Command("resolve %s", a)
		} else if in.StopBindsTenant() {
			remedy += "; both need a credential for the whole fleet"
		}
		f.add(keyOf(StopBroken, a, ""), "it runs on "+host.Name+", although it was "+in.RecordedStop.String(), remedy)
	}
}

// findLastEnds returns when the last of some operations on each instance ended. That is after Now if one is open.
func (f *finder) findLastEnds(counts func(*state.Operation) bool) map[spec.Address]time.Time {
	last := map[spec.Address]time.Time{}
	for _, op := range f.State.Operations.All() {
		if !counts(op) {
			continue
		}
		end := op.Ended
		if !op.Phase.Final() {
			end = f.Now.Add(time.Hour)
		} else if end.After(f.Now) { // The record's clock is ahead of this one.
			continue
		}
		if end.After(last[op.Instance]) {
			last[op.Instance] = end
		}
	}
	return last
}
