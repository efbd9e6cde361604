package edits

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnLeftOut warns of the changes that the spec asks for and the plan lacks, because their host is out of reach or
// their guest is frozen. It compares the spec with the record, since the domains can't be read or trusted.
func WarnLeftOut(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if !given.AnswersForAllWork() {
		return
	}
	hasJob := map[spec.Address]bool{}
	for _, j := range out.Jobs {
		hasJob[j.Op.Subject()] = true
		if j.Op.Volume != nil {
			hasJob[j.Op.Volume.Address] = true
		}
	}
	waiting := map[spec.Address][]spec.Address{}
	add := func(host, a spec.Address) {
		if given.Owns(a) && !hasJob[a] {
			waiting[host] = append(waiting[host], a)
		}
	}
	for _, in := range given.State.Instances.All() {
		if h := hosts.Get(in.Host); isOutOfReach(h) && (h.Mode() == spec.ModeDrain || awaitsChange(given, in)) {
			add(in.Host, in.Address)
		} else if in.Phase == state.Frozen && given.Owns(in.Address) && !hasJob[in.Address] && awaitsChange(given, in) {
			out.Warn(plan.Message{Code: plan.CodeLeftOut, Address: in.Address,
				Summary: fmt.Sprintf("what the spec asks of %s is left out, because it is frozen", in.Address)})
		}
	}
	for _, v := range given.State.Volumes.All() {
		if want := given.Index.Volumes[v.Address]; want == nil || int64(want.Size) > v.MiB() {
			add(hostOfVolume(given, v), v.Address)
		}
	}
	for i := range given.Spec.Snapshots {
		if s := &given.Spec.Snapshots[i]; !given.State.Exists(s.Address) && out.SnapshotJob(s.Address) == nil {
			if in, ok := given.State.Instances.Get(string(s.Of())); ok {
				add(in.Host, s.Address)
			} else if v, ok := given.State.Volumes.Get(string(s.Of())); ok {
				add(hostOfVolume(given, v), s.Address)
			}
		}
	}
	for _, h := range hosts.All {
		if all := waiting[h.Address()]; len(all) > 0 && isOutOfReach(h) {
			out.Warn(plan.Message{Code: plan.CodeLeftOut, Address: h.Address(),
				Summary: fmt.Sprintf("what the spec asks of %s is left out, because %s is out of reach",
					phrase.Addresses(all), h.Name())})
		}
	}
}

// isOutOfReach reports whether a host of the spec can't be worked on. A fenced host has messages of its own.
func isOutOfReach(h *fleet.Host) bool {
	return h != nil && h.Spec != nil && !h.Reachable && h.Mode() != spec.ModeFenced
}

// hostOfVolume returns the one host that can work on a volume, or "" if any host of its pool can.
func hostOfVolume(given *input.Given, v *state.Volume) spec.Address {
	if in, attached := given.State.Instances.Get(string(v.Instance)); attached {
		return in.Host
	} else if v.Pool.Shared {
		return ""
	}
	return v.Host
}

// awaitsChange reports whether the record of an instance differs from its block, or the plan edits its hardware.
func awaitsChange(given *input.Given, have *state.Instance) bool {
	want := given.Index.Instances[have.Address]
	if want == nil {
		return true
	}
	inst, attached := &fleet.Instance{Have: have, Want: want}, have.AttachedVolumes()
	switch {
	case !want.Ignores("state") && (want.State == spec.Shelved || (want.State == spec.Stopped) != have.Stopped ||
		(want.State == spec.Rescued) != have.Rescued()),
		!want.Ignores("host") && want.Host != "" && want.Host != have.Host,
		!want.Ignores("nic") && have.Found == nil && len(want.NICs) != len(have.NICs),
		!want.Ignores("attach") && (len(want.Attach) != len(attached) ||
			slices.ContainsFunc(attached, func(d state.Disk) bool { return !want.Attaches(d.Volume.Address) })),
		!want.Ignores("flavor") && have.Reverted == nil && given.Index.Flavors[want.Flavor] != nil &&
			fleet.FlavorSize(given, inst) != have.Nominal(),
		have.Found == nil && !have.IsVolumeBacked() && have.TakenBack == nil && len(images.Diff(given, inst)) > 0:
		return true
	}
	was := given.Base().Index.Instances[have.Address]
	return was != nil && slices.ContainsFunc(attribute.Edited(attribute.Planned, was, want), func(name string) bool {
		return slices.Contains([]string{"state", "pool", "autostart", "security_groups"}, name) ||
			slices.Contains(attribute.Names(attribute.Hardware), name)
	})
}
