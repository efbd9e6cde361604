package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// refuseOldCopy blocks the plan if the hosts have seen a later epoch than the record.
func refuseOldCopy(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	later, epoch := fleet.HostsAhead(given.State, given.Observed)
	if len(later) == 0 {
		return
	}
	var names []string
	for _, h := range hosts.All {
		if h.Observed != nil && fleet.IsAhead(h.Observed, given.State.Epoch) {
			names = append(names, h.Name())
		}
	}
	out.Fail(plan.Message{Code: plan.CodeBehind, Blocks: true,
		Summary: fmt.Sprintf("this record stopped in epoch %d, but epoch %d has worked on %s: it is an old copy",
			given.State.Epoch, epoch, phrase.List(names, 4)),
		Detail: []string{"Use the copy that was used last; two that work on the same hosts would undo each other.",
			"If it is lost, `novaplan takeover` rebuilds this one from what is on the hosts."}})
}

// findUnreadHosts lists and reports the hosts whose contents are unknown. While there is one, nothing new is created:
// it may already run there, and addresses that look free may be in use.
func findUnreadHosts(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	for _, h := range hosts.All {
		if !fleet.IsUnread(given.State, h.Address(), h.Observed) {
			continue
		}
		hosts.Unread = append(hosts.Unread, h.Name())
		hosts.Outdated = hosts.Outdated || h.Recorded == nil || h.Recorded.Outdated
		m := plan.Message{Code: plan.CodeHostUnread, Address: h.Address(),
			Summary: fmt.Sprintf("no takeover has read %s since the record was restored or rebuilt: "+
				"nothing new is created", h.Name()),
			Detail: []string{
				"Make it answer, and run `novaplan takeover`. If it is off for good, " +
					"or never held guests of this fleet,",
				fmt.Sprintf("say so: `novaplan takeover -host-gone %s`.", h.CommandArgument()),
			}}
		if h.Observed != nil && h.Observed.Reachable {
			m.Detail = []string{"It answers again: run `novaplan takeover`."}
		} else if h.Observed.HasSpoken() && h.Spec != nil {
			m.Detail = []string{signOfLife(h) + " Run `novaplan takeover` once it can be read."}
		}
		if h.Spec != nil {
			m.Source = h.Spec.Source
		}
		out.WarnUnreached(m)
	}
}

// RefusePossibleDuplicate refuses to create an instance that may already exist on an unread host, or that could be
// given an IP address in use there.
func (l *Locator) RefusePossibleDuplicate(in *spec.Instance) bool {
	if len(l.hosts.Unread) == 0 {
		return false
	}
	where := phrase.List(l.hosts.Unread, 4)
	summary := fmt.Sprintf("%s is not created: it may be on %s, which no takeover has read yet", in.Address, where)
	// A recorded termination proves that the instance is gone, unless the hosts are ahead of the record.
	if _, known := l.given.State.Lives.Get(string(in.Address)); known && !l.hosts.Outdated {
		if !needsAllocatedIP(l.given, in) {
			return false
		}
		summary = fmt.Sprintf("%s is not created: the address that it would get may be in use on %s, "+
			"which no takeover has read yet", in.Address, where)
	}
	l.draft.Fail(plan.Message{Code: plan.CodeUnread, Address: in.Address, Source: in.Source, Summary: summary})
	return true
}

// needsAllocatedIP reports whether an instance gets an IP address from an allocation pool.
func needsAllocatedIP(given *input.Given, in *spec.Instance) bool {
	return slices.ContainsFunc(in.NICs, func(n spec.NIC) bool {
		network := given.Index.Networks[n.Network]
		return network != nil && (n.FixedIP == "" && network.CIDR != "" || n.FixedIPv6 == "" && network.IPv6CIDR != "")
	})
}
