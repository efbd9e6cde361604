package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// changeNICs is the action in the messages of refusals.
const changeNICs = "have its NICs changed"

// rewire plans to add and remove NICs, and to change their networks and addresses. It reports whether it has dealt
// with the instance's NICs and security, which the job then covers too.
func (u *Updater) rewire(inst *fleet.Instance) bool {
	if port.RefuseUnfiltered(u.given, u.draft, inst.Want, inst.Have) {
		return true
	}
	isWired := port.IsWired(u.given, inst.Want, inst.Have)
	if isWired && !u.canRefreshDrive(inst) {
		return false
	}
	if inst.Domain == nil {
		u.draft.Postpone(inst.Address(), "the change of its NICs")
		return false
	}
	from, doubt := port.Pair(inst.Want, inst.Have.NICs)
	if doubt >= 0 {
		u.refuseDoubt(inst, doubt)
		return true
	}
	if guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "a change of its NICs") ||
		guard.RefuseRescued(u.draft, inst, changeNICs) || guard.RefuseUnconfirmed(u.draft, inst, changeNICs) ||
		!isWired && u.refuseUnfitHost(inst) || u.refuseSlots(inst) || u.refuseLockout(inst) {
		return false
	}
	build := u.ports.Rewire(inst.Want, inst.Have, from)
	if build == nil {
		return false
	}
	unplugged := state.CardsOnlyIn(inst.Have.NICs, build.NICs)
	if power := inst.Domain.Power; power == observed.PowerSaved || power == observed.PowerPaused && len(unplugged) > 0 {
		guard.ReportWrongPower(u.draft, inst, changeNICs, "running or stopped")
		return false
	}
	j := u.draft.Act(inst, state.Rewire, plan.ActUpdate,
		state.Reason{Code: plan.ReasonNetwork, Message: "its NICs changed" + draft.At(inst.Source())})
	j.Op.Build, j.Change.Attributes = build, diffNICs(inst.Have, build, from)
	if isWired {
		plugs, _ := u.plugChanges(inst)
		j.Change.Attributes = append(j.Change.Attributes, plugs...)
		j.Op.Reason.Message = "its network changed"
		j.Change.Reason, j.Change.Details = j.Op.Reason, []string{"no interruption; its config drive is rewritten"}
		return true
	}
	losses := findLosses(inst.Have, build, from)
	isStopping := inst.Want.State == spec.Stopped
	j.Takes = inst.Domain.Power.Active() && (isStopping || len(unplugged) > 0 || len(losses) > 0)
	if !inst.Domain.Power.Active() || isStopping {
		j.Change.Details = []string{"its guest finds them at its next start"}
	} else {
		j.Change.Details = describeHotplug(inst.Have, build, unplugged)
		if j.Takes {
			j.Change.Interrupts, j.Op.Block = true, u.given.State.UpdateScope(inst.Want)
		}
	}
	u.warnUnconfigured(inst, build, from, losses)
	return true
}

// canRefreshDrive reports whether a guest's config drive lacks an edit of a network, and can get it now. That is no
// reason to refuse a plan, so it waits for a later one while the guest can't be rewired.
func (u *Updater) canRefreshDrive(inst *fleet.Instance) bool {
	have, want := inst.Have, inst.Want
	if have.NetworkEdited == 0 || inst.Rebuilt || inst.Domain == nil || inst.Domain.Power == observed.PowerSaved ||
		have.Rescued() || want.State == spec.Rescued || have.Kept != nil || want.Locked != "" || want.Ignores("nic") ||
		u.given.Desired.WouldLockOut(have, want) {
		return false
	}
	h := u.future.Hosts[inst.Host.Ordinal]
	// With an address outside its network, the new drive would cut the guest off.
	isAstray := func(nic state.NIC) bool {
		n := u.given.Index.Networks[nic.Network]
		return n == nil || nic.IP != "" && !n.Contains(nic.IP)
	}
	tellsNetwork := func(d state.Disk) bool { return d.Role == "config" && d.Layout != spec.Ignition }
	return slices.ContainsFunc(have.Disks, tellsNetwork) && !slices.ContainsFunc(have.NICs, isAstray) &&
		!slices.ContainsFunc(u.picker.Request(want).Networks, func(n *spec.Network) bool { return h.Lacks(n) != "" })
}

// refuseDoubt refuses to guess which of several equal NICs is to go: the other would lose its MAC and address.
func (u *Updater) refuseDoubt(inst *fleet.Instance, block int) {
	network := inst.Want.NICs[block].Network
	m := plan.Message{Code: plan.CodeWhichNIC, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s has fewer nic blocks on %s than NICs, and they don't say which stays",
			inst.Address(), network),
		Detail: []string{"Write the MAC of each NIC that stays into its block. It can go again after the apply."}}
	for _, n := range inst.Have.NICs {
		if n.Network == network {
			m.Detail = append(m.Detail, fmt.Sprintf("  mac = %q # %s", n.MAC, strings.TrimSpace(n.Name+" "+n.IP)))
		}
	}
	u.draft.Fail(m)
}

// refuseUnfitHost refuses NICs that the instance's host can't connect, and new addresses that a guest on an unread host
// may have.
func (u *Updater) refuseUnfitHost(inst *fleet.Instance) bool {
	if len(u.hosts.Unread) > 0 {
		u.draft.Fail(plan.Message{Code: plan.CodeUnread, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't %s: addresses may be in use on %s, which no takeover has read yet",
				inst.Address(), changeNICs, phrase.List(u.hosts.Unread, phrase.MaxNames))})
		return true
	}
	h, q := u.future.Hosts[inst.Host.Ordinal], u.picker.Request(inst.Want)
	var lack string
	for _, n := range q.Networks {
		lack = cmp.Or(lack, h.Lacks(n))
	}
	if q.Tagged && !h.TagsOnBridges() {
		lack = cmp.Or(lack, placement.NoTagsOnBridges)
	}
	lack = cmp.Or(lack, h.WouldIgnore(port.NewReliances(u.given, inst.Want, inst.Have)))
	if lack == "" {
		return false
	}
	u.draft.Fail(plan.Message{Code: plan.CodeNetworkMissing, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s on %s: %s", inst.Address(), changeNICs, inst.Host.Name(), lack),
		Detail:  []string{"It keeps those that it has. Mend the host or the block, or move it to a host that fits."}})
	return true
}

// describeHotplug describes the effects on a running guest.
func describeHotplug(have, build *state.Instance, unplugged []state.NIC) []string {
	var details []string
	note := func(nics []state.NIC, format string) {
		names := make([]string, len(nics))
		for i, n := range nics {
			names[i] = n.Name
		}
		if len(names) > 0 {
			details = append(details, fmt.Sprintf(format, phrase.List(names, phrase.MaxNames)))
		}
	}
	note(unplugged, "the running guest must release %s, whose connections end")
	note(state.CardsOnlyIn(build.NICs, have.NICs), "it gets %s at once, or at its next start if no slot is free")
	if len(details) == 0 {
		return []string{"the guest keeps running"}
	}
	return details
}

// diffNICs lists the differences of NICs and security. from is the result of port.Pair.
func diffNICs(have, build *state.Instance, from []int) (diffs []plan.AttributeChange) {
	const none = "none"
	for i, n := range have.NICs {
		if !slices.Contains(from, i) {
			diffs = append(diffs, plan.AttributeChange{Name: n.Name, Old: describeNIC(n), New: none})
		}
	}
	before, after := *have, *build // with the NICs that stay, in the same order
	before.NICs, after.NICs = nil, nil
	for i, now := range build.NICs {
		if from[i] < 0 {
			diffs = append(diffs, plan.AttributeChange{Name: now.Name, Old: none, New: describeNIC(now)})
			continue
		}
		was, model := have.NICs[from[i]], "model"
		before.NICs, after.NICs = append(before.NICs, was), append(after.NICs, now)
		if was.IsSameCard(now) {
			model = "model" + edits.FromNextStart
		}
		for _, d := range []plan.AttributeChange{
			{Name: "network", Old: string(was.Network), New: string(now.Network)},
			{Name: "vlan", Old: formatNumber(was.VLAN), New: formatNumber(now.VLAN)},
			{Name: "connected", Old: strconv.FormatBool(!was.Disconnected), New: strconv.FormatBool(!now.Disconnected)},
			{Name: "mac", Old: was.MAC, New: now.MAC},
			{Name: "address", Old: was.IP, New: now.IP}, {Name: "IPv6 address", Old: was.IPv6, New: now.IPv6},
			{Name: "extra_ips", Old: was.Extra, New: now.Extra}, {Name: model, Old: was.Model, New: now.Model},
			{Name: "slot" + edits.FromNextStart, Old: formatNumber(was.Slot), New: formatNumber(now.Slot)},
		} {
			if d.Old != d.New {
				d.Name, d.Old, d.New = now.Name+" "+d.Name, cmp.Or(d.Old, none), cmp.Or(d.New, none)
				diffs = append(diffs, d)
			}
		}
	}
	return append(diffs, diffSecurity(&before, &after)...)
}

// formatNumber returns "" for 0, which stands for no VLAN or slot.
func formatNumber(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

func describeNIC(n state.NIC) string {
	words := []string{string(n.Network)}
	if n.VLAN != 0 {
		words = append(words, "vlan", formatNumber(n.VLAN))
	}
	if n.Slot != 0 {
		words = append(words, "slot", formatNumber(n.Slot))
	}
	if n.Disconnected {
		words = append(words, "disconnected")
	}
	return strings.Join(slices.AppendSeq(append(words, n.MAC), n.IPs), " ")
}

// findLosses returns a sentence for each way in which a guest loses addresses of the NICs that it keeps.
func findLosses(have, build *state.Instance, from []int) (losses []string) {
	var lost, unbarred []string
	for i, now := range build.NICs {
		if from[i] < 0 {
			continue
		}
		was := have.NICs[from[i]]
		stays := was.MAC == now.MAC && was.Network == now.Network // so the guest configures it as before
		for _, ip := range slices.DeleteFunc(slices.Collect(was.IPs), now.HasIP) {
			if stays && !port.Bars(build, now, ip) {
				unbarred = append(unbarred, ip)
			} else {
				lost = append(lost, ip)
			}
		}
		for _, family := range []struct {
			ipv6  bool
			other string
		}{{false, "IPv4 addresses: those from DHCP"}, {true, "IPv6 addresses: those from SLAAC or DHCPv6"}} {
			if stays && !sameIPs(was, now) && !port.LimitsSources(have, was, family.ipv6) &&
				port.LimitsSources(build, now, family.ipv6) {
				losses = append(losses,
					fmt.Sprintf("The filter of %s now passes only its recorded %s stop working.", now.Name, family.other))
			}
		}
	}
	if len(lost) > 0 {
		losses = append(losses, fmt.Sprintf("It loses %s at once; with a password, %s still gets in.",
			phrase.List(lost, phrase.MaxNames), advise.Command("console %s", build.Address)))
	}
	if len(unbarred) > 0 {
		losses = append(losses, fmt.Sprintf("No filter keeps it from using %s, which another NIC may get: "+
			"remove that in the guest.", phrase.List(unbarred, phrase.MaxNames)))
	}
	return losses
}

func sameIPs(a, b state.NIC) bool { return a.IP == b.IP && a.IPv6 == b.IPv6 && a.Extra == b.Extra }

// warnUnconfigured warns that a guest doesn't set up new cards and addresses by itself. cloud-init does that at the
// first boot only, unless it is told otherwise.
func (u *Updater) warnUnconfigured(inst *fleet.Instance, build *state.Instance, from []int, losses []string) {
	var names []string
	for i, now := range build.NICs {
		if from[i] < 0 || inst.Have.NICs[from[i]].MAC != now.MAC || !sameIPs(inst.Have.NICs[from[i]], now) {
			names = append(names, now.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	m := plan.Message{Code: plan.CodeFirstBoot, Address: inst.Address(), Source: inst.Source(), Detail: losses,
		Summary: fmt.Sprintf("%s: %s must be set up in the guest", inst.Address(), phrase.List(names, phrase.MaxNames))}
	if inst.Have.Found == nil && inst.Want.ConfigDrive.Type != spec.NoConfigDrive {
		m.Detail = append(m.Detail, "Its config drive is rewritten. cloud-init applies that at the next boot if the "+
			"guest has", "`updates: {network: {when: [boot]}}` in its user data or in /etc/cloud/cloud.cfg.d.")
	}
	if slices.ContainsFunc(build.NICs, func(nic state.NIC) bool {
		n := u.given.Index.Networks[nic.Network]
		return n != nil && n.DHCP != "" && slices.Contains(names, nic.Name)
	}) {
		m.Detail = append(m.Detail, "If the guest uses DHCP, reboot it or restart its DHCP client.")
	}
	u.draft.Warn(m)
}
