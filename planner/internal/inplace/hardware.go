package inplace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/phrase"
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
	before, _ := u.given.NeedsOf(want, inst.Have)
	after, ok := guard.CheckNeeds(u.given, u.draft, want, nil)
	if !ok || before.Equal(after) {
		return !ok
	}
	change := hardwareChanges(before, after)[0]
	u.draft.Fail(plan.Message{Code: plan.CodeHardware, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't be rebuilt from %s, which asks for other hardware: %s -> %s",
			inst.Address(), want.Image, change.Old, change.New),
		Detail: []string{"Resize it first, to a flavor that asks for the same with both images."}})
	return true
}

// WarnAboutHardware names the guests that stay on hardware which their host no longer offers, or which another has too.
func (u *Updater) WarnAboutHardware() {
	for at, h := range u.future.Hosts {
		if h.Offer() == nil || u.given.IsTenant() {
			continue
		}
		var taken []*hardware.Assignment
		for _, in := range u.given.InstancesOn(h.Address) {
			resizes := func(j *draft.Job) bool { return j.Op.Action == state.Resize }
			if in.Assignment == nil || !u.future.On(in.Address, at) ||
				slices.ContainsFunc(u.draft.JobsOf(in.Address), resizes) {
				continue
			}
			if why := hardware.Conflict(h.Offer(), taken, in.Assignment); why != "" {
				u.draft.Warn(plan.Message{Code: plan.CodeHardware, Address: h.Address,
					Summary: fmt.Sprintf("%s keeps hardware that %s doesn't have for it: %s", in.Address, h.Name, why),
					Detail:  []string{"It gets other hardware when it migrates, or is shelved and brought back."}})
			}
			taken = append(taken, in.Assignment)
		}
	}
}
