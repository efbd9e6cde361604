package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// hardwareChanges lists the difference between the hardware that an instance has and that which it should have.
func hardwareChanges(have, want *hardware.Needs) []plan.AttributeChange {
	if have.Equal(want) {
		return nil
	}
	was, now := describeNeeds(have), describeNeeds(want)
	if was == now {
		now += " (arranged otherwise)"
	}
	return []plan.AttributeChange{{Name: "hardware", Old: was, New: now}}
}

func describeNeeds(n *hardware.Needs) string {
	if n == nil {
		return "shared"
	}
	var parts []string
	if len(n.Cells) > 0 {
		parts = append(parts, phrase.Count(len(n.Cells), "NUMA cell", "NUMA cells"))
	}
	size := state.Size{}.WithNeeds(n)
	if size.PinnedVCPUs > 0 {
		parts = append(parts, phrase.Count(size.PinnedVCPUs, "dedicated CPU", "dedicated CPUs"))
	}
	if size.HugeMiB > 0 {
		parts = append(parts, "huge pages")
	}
	for _, r := range n.PCI {
		parts = append(parts, fmt.Sprintf("%s:%d", r.Alias, r.Count))
	}
	return strings.Join(parts, " + ")
}

// refuseOtherHardware refuses a rebuild from an image that asks for other hardware than the old one, as Nova does.
func (u *Updater) refuseOtherHardware(inst *fleet.Instance, want *spec.Instance) bool {
	after, ok := guard.CheckNeeds(u.given, u.draft, want, nil)
	if !ok || u.given.Desired.RebuildKeeps(want, inst.Have, after) {
		return !ok
	}
	before, _ := u.given.Desired.NeedsOfExisting(want, inst.Have)
	change := hardwareChanges(before, after)[0]
	u.draft.Fail(plan.Message{Code: plan.CodeHardware, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't be rebuilt from %s, which asks for other hardware: %s -> %s",
			inst.Address(), want.Image, change.Old, change.New),
		Detail: []string{"Resize it first, to a flavor that asks for the same with both images."}})
	return true
}

// isUnconfined reports whether a guest without cells may run on other CPUs than the shared ones of a partitioned host.
func isUnconfined(in *state.Instance, d *observed.Domain, offer *hardware.Offer) bool {
	return offer != nil && offer.Partitioned && d != nil && d.Power.Active() &&
		(in.Assignment == nil || len(in.Assignment.Cells) == 0) && !in.Setup.PinsCPUs() &&
		(len(offer.Shared) == 0 || !slices.Equal(d.CPUSet, offer.Shared))
}

// confine plans to keep an unpinned guest on the shared CPUs of its host. A lock doesn't prevent that.
func (u *Updater) confine(inst *fleet.Instance) {
	offer := u.future.Hosts[inst.Host.Ordinal].Offer()
	if !isUnconfined(inst.Have, inst.Domain, offer) || len(offer.Shared) == 0 || inst.Have.Found != nil {
		return
	}
	j := u.redefinition(inst, state.Reason{Code: plan.ReasonHardware, Message: "cpu_shared_set of " + inst.Host.Name()})
	j.Change.Attributes = append(j.Change.Attributes,
		plan.AttributeChange{Name: "cpus", Old: cmp.Or(inst.Domain.CPUSet.String(), "any"), New: offer.Shared.String()})
	if len(j.Change.Details) == 0 {
		j.Change.Details = []string{"no interruption"}
	}
}

// warnUnconfined names the guests that the plan leaves free to run on the dedicated CPUs of a host.
func (u *Updater) warnUnconfined(h *fleet.Host, offer *hardware.Offer) {
	var names []string
	for k := 0; h.Reachable && len(offer.Dedicated) > 0 && k < len(h.Observed.Domains); k++ {
		d := &h.Observed.Domains[k]
		in, ok := u.given.State.Instances.Get(string(d.Address))
		if ok && in.UUID == d.UUID && isUnconfined(in, d, offer) && u.future.On(in.Address, h.Ordinal) &&
			len(u.draft.JobsOf(in.Address)) == 0 &&
			(len(d.CPUSet) == 0 || in.Found == nil && len(d.CPUSet.Intersect(offer.Dedicated)) > 0) {
			names = append(names, string(in.Address))
		}
	}
	advice := "The next apply of its stack confines a guest to cpu_shared_set. An adopted one needs `virsh vcpupin`."
	if len(offer.Shared) == 0 {
		advice = "The host has no cpu_shared_set. Give it one, or migrate these guests."
	}
	if slices.Sort(names); len(names) > 0 {
		u.draft.Warn(plan.Message{Code: plan.CodeHardware, Address: h.Address(), Detail: []string{advice},
			Summary: fmt.Sprintf("unpinned guests may run on the dedicated CPUs of %s: %s",
				h.Name(), phrase.List(names, phrase.MaxNames))})
	}
}

// WarnAboutHardware names the guests that stay on hardware which their host no longer offers, or which another has too.
func (u *Updater) WarnAboutHardware() {
	for at, h := range u.future.Hosts {
		if h.Offer() == nil || u.given.IsTenant() {
			continue
		}
		u.warnUnconfined(u.hosts.All[at], h.Offer())
		var taken []*hardware.Assignment
		for _, in := range u.given.InstancesOn(h.Address) {
			resizes := func(j *draft.Job) bool { return j.Op.Action == state.Resize }
			if in.Assignment == nil || !u.future.On(in.Address, at) ||
				slices.ContainsFunc(u.draft.JobsOf(in.Address), resizes) {
				continue
			}
			if why := hardware.Conflict(h.Offer(), taken, in.Assignment); why != "" {
				u.draft.WarnUnreached(plan.Message{Code: plan.CodeHardware, Address: h.Address,
					Summary: fmt.Sprintf("%s keeps hardware that %s doesn't have for it: %s", in.Address, h.Name, why),
					Detail:  []string{"It gets other hardware when it migrates, or is shelved and brought back."}})
			}
			taken = append(taken, in.Assignment)
		}
	}
}
