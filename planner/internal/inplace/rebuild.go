package inplace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/windows"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// RebuildOnRequest plans the rebuild that a one-off command requests. Its line shows the data that the guest will get,
// and the other edits of its block that take effect with it.
func (u *Updater) RebuildOnRequest(inst *fleet.Instance, ask *plan.Ask) {
	if guard.RefuseRebuild(u.draft, inst) { // An adopted guest, for one, has no image to compare.
		return
	}
	diffs := images.Diff(u.given, inst)
	if was := u.baseBlock(inst); was != nil {
		data := edits.FirstBootValues(edits.FirstBoot(u.given, was, inst.Want), was, inst.Want)
		diffs = append(append(diffs, data...), u.propertyChanges(inst.Want)...)
	}
	j := u.planRebuild(inst, draft.AskReason(ask), diffs)
	if j == nil {
		return
	}
	j.Change.Details = append(j.Change.Details, describeConfigDrive(inst.Want))
	if inst.Have.TPM().IsZero() && u.given.Index.Images[j.Op.Build.Image].Properties[spec.PropertyTPMVersion] != "" {
		u.updateSetup(inst) // No later plan would give it the image's TPM.
	}
	u.ShowSettings(inst)
}

// planRebuild plans a new root disk and config drive for an instance, which keeps everything else. It returns nil if
// the rebuild is refused.
func (u *Updater) planRebuild(inst *fleet.Instance, reason state.Reason, diffs []plan.AttributeChange) *draft.Job {
	if guard.RefuseRebuild(u.draft, inst) {
		return nil
	}
	build, ok := u.rebuiltInstance(inst)
	if !ok || !u.reserveOldRoot(inst) {
		return nil
	}
	inst.Rebuilt = true
	j := u.draft.Act(inst, state.RebuildOrRestore, plan.ActRebuild, reason)
	j.Change.Interrupts = inst.Domain.Power == observed.PowerRunning
	j.Change.Attributes = diffs
	j.Change.Details = []string{ // Without the address, the rows of a block stay alike.
		"what is on its root disk goes to the trash for " + phrase.Duration(inst.Have.TrashRetention) +
			", and a revert brings it back; name, addresses and other disks stay",
	}
	if build.ComputerName != "" && build.ComputerName != inst.Have.ComputerName {
		j.Change.Details = append(j.Change.Details, "computer name "+build.ComputerName)
	}
	j.Op.Build = build
	return j
}

// rebuiltInstance returns the instance as it will be recorded after a rebuild. On failure it adds an error and returns
// false.
func (u *Updater) rebuiltInstance(inst *fleet.Instance) (*state.Instance, bool) {
	b, want := *inst.Have, *inst.Want
	if want.Ignores("image") {
		want.Image = b.Image
	}
	image := u.given.Index.Images[want.Image]
	if image == nil {
		u.draft.Fail(plan.Message{Code: plan.CodeUnsupported, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be rebuilt: %s is not in the spec", inst.Address(), want.Image)})
		return nil, false
	}
	if u.given.Index.Flavors[want.Flavor] != nil && !guard.CheckFlavor(u.given, u.draft, &want) ||
		u.refuseOtherHardware(inst, &want) {
		return nil, false
	}
	b.TakeImage(image)
	host, hardware := u.future.Hosts[inst.Host.Ordinal], compat.HardwareOf(b.PropertiesWith(image), want.NICs)
	if lack := cmp.Or(placement.Unsupported(host, image), host.MissingHardware(hardware)); lack != "" {
		u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be rebuilt on %s: %s", inst.Address(), inst.Host.Name(), lack)})
		return nil, false
	}
	b.UserData = want.UserData.HMAC
	if !want.Ignores("name") && b.Name != want.Name {
		b.Name, b.ComputerName = want.Name, ""
		if windows.Configures(u.given, &want, &b) {
			b.ComputerName = b.NewComputerName()
		}
	}
	return &b, true
}

// reserveOldRoot reserves space for the old root disk, which stays in the pool while the new one fills. If there is
// none, it adds an error and returns false.
func (u *Updater) reserveOldRoot(inst *fleet.Instance) bool {
	at, pool := inst.Host.Ordinal, inst.Have.Pool
	written := min(u.given.WrittenMiB(inst.Have), inst.Have.Size.DiskMiB)
	p := u.future.Hosts[at].Pool(pool)
	if lack := u.future.Hosts[at].Limits.FitsPool(state.Size{DiskMiB: written}, pool, p.Room, p.Used()); written > 0 &&
		lack != nil {
		u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't be rebuilt on %s: there is no room to keep its old root disk: %s",
				inst.Address(), inst.Host.Name(), lack.Error())})
		return false
	}
	u.future.Discard(at, pool, written)
	return true
}

// ReserveNewPools reserves space for the disks that a restore or rebuild puts into other pools. If there is none, it
// replaces the job by an error.
func (u *Updater) ReserveNewPools(inst *fleet.Instance) {
	h := u.future.Hosts[inst.Host.Ordinal]
	for _, j := range u.draft.JobsOf(inst.Address()) {
		for _, d := range j.Op.Recovery.LeavingDisks(inst.Have) {
			pool := j.Op.Recovery.Pools[d.Path]
			p := h.Pool(pool)
			if left := p.AllowedMiB - p.Used(); d.MiB() > left {
				u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
					Summary: fmt.Sprintf("%s can't %s: there is no room in %s: %s takes %d MiB, and %s has %d left",
						inst.Address(), j.Noun(), pool.Dir(), cmp.Or(string(d.Volume.Address), d.Role), d.MiB(),
						inst.Host.Name(), max(0, left)),
					Detail: []string{"Name another pool in its block, or free some room" + p.Room.Advice() + "."},
					Blocks: true})
				u.draft.RemoveJobs(func(other *draft.Job) bool { return other == j })
				return
			}
			u.future.Hold(inst.Host.Ordinal, pool, d.MiB())
		}
	}
}

// propertyChanges lists the edited properties of an instance's image. A rebuild defines the domain with them.
func (u *Updater) propertyChanges(want *spec.Instance) []plan.AttributeChange {
	old, now := u.given.Base().Index.Images[u.given.BaseAddress(want.Image)], u.given.Index.Images[want.Image]
	if old == nil || now == nil {
		return nil
	}
	var diffs []plan.AttributeChange
	for _, key := range edits.ChangedKeys(old.Properties, now.Properties) {
		diffs = append(diffs, plan.AttributeChange{
			Name: key, Old: cmp.Or(old.Properties[key], "none"), New: cmp.Or(now.Properties[key], "none"),
		})
	}
	return diffs
}

// describeConfigDrive summarizes the contents of an instance's config drive, without the values that differ between
// instances.
func describeConfigDrive(in *spec.Instance) string {
	if in.ConfigDrive.Type == spec.NoConfigDrive {
		return "it gets no config drive"
	}
	text := "its name, no user data"
	if !in.UserData.IsZero() {
		text = "its name, user data"
	}
	if in.Keypair != "" {
		text += ", the key of " + in.Keypair.Short()
	}
	if metadata := in.ShownMetadata(); len(metadata) > 0 {
		text += ", metadata " + phrase.List(slices.Sorted(maps.Keys(metadata)), 8)
	}
	return "its new config drive has " + text
}
