package fencing

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// brake is the last time at which the fault seemed to lie with the network or this controller rather than with a host.
type brake struct {
	at  time.Time
	why string
}

func (l *loop) updateBrake(st state.State, hosts []*spec.Host, policy spec.Fencing) (isStorm bool) {
	total, silent := 0, 0
	for _, h := range hosts {
		isMissing := l.watches[h.URI].get().isMissing(policy)
		if !isWatched(st, h) || isMissing && st.IsDrained(h) {
			continue
		}
		if total++; isMissing {
			silent++
		}
	}
	switch {
	case silent > 0 && silent == total:
		l.brake.Store(&brake{time.Now(), "storm brake: no other host answers, so this controller may be cut off"})
	case silent > 1 && 2*silent >= total:
		l.brake.Store(&brake{time.Now(), "storm brake: half of the hosts or more don't answer"})
	default:
		return false
	}
	return true
}

// renewalGap is longer than the time between two renewals of a lease, which is 20 seconds in sanlock.
const renewalGap = 35 * time.Second

// findObstacle returns why a silent host may not be fenced without being asked, or "". It contacts nobody.
func (l *loop) findObstacle(h *spec.Host, s signs) string {
	st, policy, braked := l.state(), l.policy(), l.brake.Load()
	isSilent, views := s.views.judge()
	if st.HostMode(h.Address) != "" { // An attempt may take long enough for the block to change.
		h = st.Desired.Index.Hosts[h.Address]
	}
	switch recorded, _ := st.Hosts.Get(string(h.Address)); {
	case !policy.Enabled:
		return "the spec doesn't enable fencing"
	case state.IsDeclaredFenced(h):
		return `the spec has mode = "fenced" for it`
	case st.Site.Holds():
		return state.SiteHeld
	case !isExpected(st, h):
		return "it is drained, a roll is servicing it, or it isn't claimed"
	case recorded.Unread:
		return "it has not been read since the record was restored"
	case st.IsHeld(""):
		return "the hosts' stack is held since the record was restored, so its fence devices may be others by now"
	case s.claim != "":
		return s.claim
	case s.views.signOfLife() != "":
		return views + ", so its guests may be running and it is left on"
	case braked != nil && time.Since(braked.at) < policy.Patience: // Hosts come back from an outage one by one.
		return braked.why
	case st.Site.Awaits(h.Name, time.Now()):
		return fmt.Sprintf("it may still be booting after an outage, and is left on until %s; if it is dead, run %s",
			st.Site.Since.Add(bootTime).UTC().Format("15:04 MST"), advise.Command("fence %s", h.Name))
	case s.views == nil, time.Since(s.heard) < policy.Patience:
		return "the members are still listening for it"
	case !isSilent:
		return views + ", which is no majority"
	case time.Since(l.began) < policy.QuietTime:
		return fmt.Sprintf("a new leader fences nothing for %s, the quiet_time", policy.QuietTime)
	case !s.lease.Expired && time.Since(s.renewed) < renewalGap:
		return "its lease is still being renewed or was a moment ago, so its guests may be running and it is left on"
	}
	return ""
}

// checkClaim returns why a host with this claim isn't this leader's to switch off, or "".
func checkClaim(st state.State, claim hypervisor.Claim, epoch uint64) string {
	switch {
	case claim.Cluster != st.ClusterID:
		return "it doesn't have this cluster's claim"
	case claim.Epoch > min(epoch, st.Epoch):
		return fmt.Sprintf("epoch %d has worked on it: this record is an old copy", claim.Epoch)
	}
	return ""
}
