package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Hosts lists all hosts, decides whether each can be reached and used, and reports their problems.
func Hosts(given *input.Given, out *draft.Draft) *fleet.Hosts {
	refuseBusyHostList(given, out)
	hosts := fleet.ListHosts(given)
	byUUID := make(map[string]*fleet.Host, len(hosts.All))
	for _, h := range hosts.All {
		if h.Spec == nil {
			h.Reachable = isStillOurs(given, hosts, h)
			continue
		}
		assessHost(given, hosts, out, h, byUUID)
		showModeChange(given, out, h)
	}
	refuseOldCopy(given, hosts, out)
	findUnreadHosts(given, hosts, out)
	warnRolling(given, hosts, out)
	return hosts
}

// assessHost sets Reachable and Refusal of a host of the spec. byUUID collects the hosts assessed so far, to detect two
// blocks for one machine.
func assessHost(
	given *input.Given, hosts *fleet.Hosts, out *draft.Draft, h *fleet.Host, byUUID map[string]*fleet.Host,
) {
	switch {
	case h.Observed == nil:
		h.Refusal = "was not looked at"
		hosts.LeaveOut(given, h)
		out.Warn(plan.Message{Code: plan.CodeHostUnseen, Address: h.Address(), Source: h.Spec.Source,
			Summary: h.Name() + " was not looked at: nothing is decided about it"})
		return
	case !h.Observed.Reachable && h.Mode() == spec.ModeFenced:
		h.Refusal = "is fenced"
		warnFencedButSpoke(out, h)
		return
	case !h.Observed.Reachable && given.IsRolling(h.Address()):
		h.Refusal = "doesn't answer"
		hosts.LeaveOut(given, h)
		return
	case h.HasFailedDriver():
		hosts.LeaveOut(given, h)
		refuseFailedDriver(out, h)
		return
	case !h.Observed.Reachable:
		h.Refusal = h.Observed.Trouble()
		hosts.LeaveOut(given, h)
		warnUnreachable(given, out, h)
		return
	case h.Observed.Inventory.Owner != "" && h.Observed.Inventory.Owner != given.State.ClusterID:
		h.Refusal = "is claimed by another cluster"
		out.Fail(plan.Message{Code: plan.CodeHostForeign, Address: h.Address(), Source: h.Spec.Source,
			Cluster: h.Observed.Inventory.Owner,
			Summary: fmt.Sprintf("%s is claimed by cluster %s, not by this one", h.Name(), h.Observed.Inventory.Owner),
			Detail: []string{
				"Nothing is touched there. If this folder is a copy, use the one with the record, " +
					"or the servers that keep it",
				"(NOVAPLAN_ADDR). If that cluster is gone, `novaplan takeover` claims the host and rebuilds the " +
					"record from what runs on it.",
			}})
		return
	}
	if fleet.IsReplaced(given.State, h.Address(), h.Observed.Inventory) && !isSpareBlock(given, h, byUUID) {
		refuseReplaced(given, out, h)
		warnSimulatedRename(given, out, h)
		return
	}
	if uuid := h.Observed.Inventory.UUID; uuid != "" {
		if other := byUUID[uuid]; other != nil {
			h.Refusal = "is the same machine as " + other.Name()
			out.Fail(plan.Message{Code: plan.CodeHostTwin, Address: h.Address(), Source: h.Spec.Source,
				Summary: fmt.Sprintf("%s and %s have the same host UUID %s", other.Name(), h.Name(), uuid),
				Detail: []string{
					"Two addresses of one machine would run its guests twice. Remove one block, or give",
					"one of the hosts its own host_uuid in libvirtd.conf or virtqemud.conf.",
				}})
			return
		}
		byUUID[uuid] = h
	}
	h.Reachable = true
	assessUsability(given, out, h)
}

// isStillOurs reports whether a host that left the spec still answers with our claim, so that its instances can be
// observed and terminated.
func isStillOurs(given *input.Given, hosts *fleet.Hosts, h *fleet.Host) bool {
	return h.Observed != nil && h.Observed.Reachable && h.Observed.Claimed &&
		!fleet.IsReplaced(given.State, h.Address(), h.Observed.Inventory) &&
		hosts.SameMachine(h) == nil
}

// assessUsability sets the Refusal of a reachable host that takes no instances.
func assessUsability(given *input.Given, out *draft.Draft, h *fleet.Host) {
	warnBlocklisted(given, out, h)
	switch h.Mode() {
	case spec.ModeCordon:
		h.Refusal = "is cordoned"
	case spec.ModeDrain:
		h.Refusal = "is draining"
		warnForeignGuests(given, out, h)
	case spec.ModeFenced:
		h.Refusal = "is fenced"
	}
	refuseFencingStage(out, h)
	if o := given.State.Disabled(h.Address()); o != nil && h.Refusal == "" {
		h.Refusal = "is disabled through the API"
		if !given.IsTenant() { // Who and why is the fleet's own business.
			h.Refusal += strings.TrimSuffix(" by "+o.Override.By+": "+o.Override.Reason, ": ")
		}
	}
	if given.IsRolling(h.Address()) && h.Refusal == "" {
		h.Refusal = "is being serviced"
	}
	if (given.IsTenant() || given.Options.IsMaintenance() || given.IsEvacuation()) && !h.Observed.Claimed &&
		h.Refusal == "" {
		h.Refusal = "is not claimed yet"
	}
	if h.Gaps().NoStorage {
		refuseMissingStorage(out, h)
	}
	// Zero remaining cores would count as unknown, which the core filter lets pass.
	if all := h.Cores(); all > 0 && h.Spec.ReservedCPUs >= all {
		h.Refusal = fmt.Sprintf("keeps all of its %d cores for itself", all)
	}
	warnIdlePools(out, h)
	if v := h.Observed.Inventory.Verdict; v != "" {
		h.Refusal = v
		out.Warn(plan.Message{Code: plan.CodeHostVerdict, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("nothing is placed on %s: %s", h.Name(), v)})
	}
}

// refuseFencingStage keeps instances off a host that answers, but whose fencing hasn't ended.
func refuseFencingStage(out *draft.Draft, h *fleet.Host) {
	if h.Stage == state.HostUp {
		return
	}
	h.Refusal = cmp.Or(h.Refusal, "is in the fencing stage "+string(h.Stage))
	m := plan.Message{Code: plan.CodeHostVerdict, Address: h.Address(),
		Summary: fmt.Sprintf("nothing is placed on %s: it answers, but is in the fencing stage %s", h.Name(), h.Stage),
		Detail: []string{
			fmt.Sprintf("A server checks it and takes it back. Without one, run `novaplan unfence %s`.", h.Name()),
		}}
	if waits := h.Recorded.Fencing.Waits; waits != "" {
		m.Summary += " (" + waits + ")"
	}
	out.Warn(m)
}

// warnRolling names the hosts whose guests the plan leaves to a roll.
func warnRolling(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	roll := given.State.Roll
	if roll == nil || given.Options.IsMaintenance() {
		return
	}
	var serviced []int
	for _, h := range hosts.All {
		if given.LeavesToRoll(h.Address()) && (!given.IsTenant() || slices.ContainsFunc(given.InstancesOn(h.Address()),
			func(in *state.Instance) bool { return given.Owns(in.Address) })) {
			serviced = append(serviced, h.Ordinal)
		}
	}
	m := plan.Message{Code: plan.CodeRolling,
		Summary: fmt.Sprintf("a roll is servicing %s: nothing is placed or changed there", hosts.Names(serviced))}
	if !given.IsTenant() {
		m.Detail = []string{fmt.Sprintf("%s began it at %s. If that command has ended, `novaplan roll` continues it, "+
			"and `novaplan roll -abort` ends it.", roll.By, phrase.Time(roll.Began))}
	}
	if len(serviced) > 0 {
		out.Warn(m)
	}
}

func warnUnreachable(given *input.Given, out *draft.Draft, h *fleet.Host) {
	reason := h.Observed.Error
	if reason == "" {
		reason = "no answer"
	}
	if !h.Observed.LastSeen.IsZero() {
		reason += "; last seen " + phrase.Time(h.Observed.LastSeen)
	}
	m := plan.Message{Code: plan.CodeHostUnreachable, Address: h.Address(), Source: h.Spec.Source,
		Summary: fmt.Sprintf("%s %s (%s)", h.Name(), h.Observed.Trouble(), reason)}
	m.Detail = adviseOnNewAddress(given, h)
	if n := len(given.InstancesOn(h.Address())); n > 0 && m.Detail == nil {
		advice := `Make sure first; if it is off, say so: mode = "fenced".`
		if h.Observed.HasSpoken() {
			advice = signOfLife(h) + " See `novaplan doctor`."
		}
		m.Detail = []string{
			fmt.Sprintf("Its %s left alone and may still run. %s", phrase.Count(n, "guest is", "guests are"), advice),
		}
		if !h.Observed.HasSpoken() {
			m.Detail = append(m.Detail, h.OfferFence(given.State))
		}
	}
	if f := given.State.FencingOf(h.Spec); f.Stage != state.HostUp {
		m.Detail = append(m.Detail,
			strings.TrimSuffix(fmt.Sprintf("It is in the fencing stage %s: %s", f.Stage, f.Waits), ": ")+".")
	}
	if stage := h.Observed.TimedOut; stage != "" {
		m.Detail = append(m.Detail, "To wait longer: -host-timeouts "+stage+"=DURATION, or a server's host_timeouts.")
	}
	out.Warn(m)
}

func signOfLife(h *fleet.Host) string {
	if h.Observed.Spoke == observed.SpeakerAddress {
		return "Something at its address responds, so it is probably on."
	}
	return "Its libvirt has responded."
}

// warnFencedButSpoke reports a host that is declared to be off and can't be read, but gave a sign of life.
func warnFencedButSpoke(out *draft.Draft, h *fleet.Host) {
	if h.Observed.HasSpoken() {
		out.Warn(plan.Message{Code: plan.CodeHostUnreachable, Address: h.Address(), Source: h.FencedAt(),
			Summary: fmt.Sprintf("%s is marked as fenced, but doesn't seem to be off (%s)", h.Name(), h.Observed.Error),
			Detail:  []string{signOfLife(h) + " Guests that still run there must not be started elsewhere."}})
	}
}

// warnSimulatedRename explains why renaming a simulated host makes it another machine.
func warnSimulatedRename(given *input.Given, out *draft.Draft, h *fleet.Host) {
	if given.State.Mode == state.Sim && h.Recorded.Name != h.Name() {
		out.Warn(plan.Message{Code: plan.CodeHostReplaced, Address: h.Address(), Source: h.Spec.Source,
			Summary: "a simulated host is known by its name, not by its uri",
			Detail:  []string{fmt.Sprintf("If %s was renamed, give it its former name again.", h.Name())}})
	}
}

// warnForeignGuests names the guests of a draining host that novaplan will not move.
func warnForeignGuests(given *input.Given, out *draft.Draft, h *fleet.Host) {
	names := fleet.ForeignDomains(given.State, h.Observed)
	if len(names) == 0 {
		return
	}
	runs := slices.ContainsFunc(h.Observed.Domains, func(d observed.Domain) bool {
		return d.Power.Active() && (d.Cluster == "" || d.Cluster != given.State.ClusterID)
	})
	out.Warn(plan.Message{Code: plan.CodeForeignGuests, Address: h.Address(), Source: h.Spec.ModeAt, Unreached: runs,
		Summary: fmt.Sprintf("%s is draining, and keeps %s: %s",
			h.Name(), phrase.Count(len(names), "guest that isn't novaplan's", "guests that aren't novaplan's"),
			phrase.List(names, phrase.MaxNames)),
		Detail: []string{
			"Nothing moves them. Before the host is switched off, move or stop them yourself: virsh -c " + h.Spec.URI +
				" list --all",
		}})
}

// showModeChange adds a line for a mode that the proposal changes. It needs no operation; its consequences are changes
// of instances.
func showModeChange(given *input.Given, out *draft.Draft, h *fleet.Host) {
	if given.Desired.Base == nil {
		return
	}
	was := given.Desired.Base.Index.Hosts[h.Address()]
	if was == nil || was.Mode == h.Spec.Mode {
		return
	}
	out.AddChange(&plan.Change{
		Address: h.Address(), Name: h.Name(), Action: plan.ActUpdate,
		Reason: state.Reason{
			Code:    plan.ReasonStateChanged,
			Message: "mode " + string(cmp.Or(h.Spec.Mode, spec.ModeActive)) + draft.At(h.Spec.ModeAt),
		},
		Attributes: []plan.AttributeChange{{Name: "mode", Old: string(was.Mode), New: string(h.Spec.Mode)}},
	})
}

// refuseBusyHostList blocks a proposal that renumbers a list of hosts while an operation is running on one of them.
func refuseBusyHostList(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil {
		return
	}
	before := given.State
	before.Desired = given.Desired.Base
	if at := before.HostAtWork(given.Spec); at != "" {
		out.Fail(plan.Message{Code: plan.CodeListShifted, Address: at.Block(), Blocks: true,
			Summary: fmt.Sprintf("%s can't be renumbered yet: an operation is running on %s",
				at.Block(), before.Desired.Index.Hosts[at].Name),
			Detail: []string{"Apply again when that has ended; `novaplan status` shows it."}})
	}
}

// warnBlocklisted explains why a host that has returned can't use a Ceph pool yet.
func warnBlocklisted(given *input.Given, out *draft.Draft, h *fleet.Host) {
	for _, c := range given.State.Blocklisted(h.Address()) {
		out.Warn(plan.Message{Code: plan.CodeFenced, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("%s is blocklisted in %s, as %s", h.Name(), c.Pool, phrase.List(c.Addresses, 4)),
			Detail: []string{
				"A server or an apply ends that once the host isn't fenced, and no guest in Ceph is active there.",
			}})
	}
}
