package inplace

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// CopyShelvedImages plans a second set of the images that shelved instances have in local pools, so that they
// outlive a host. It runs once guests and volumes have their room.
func (u *Updater) CopyShelvedImages(holds input.Holds) {
	if len(u.given.Options.Asks) > 0 {
		return
	}
	for _, j := range u.draft.Jobs {
		if j.Op.Action != state.Shelve || j.Approved || j.Op.Pool.Shared {
			continue
		}
		if in, _ := u.given.State.Instances.Get(string(j.Op.Instance)); in.Size.TotalDiskMiB() > 0 {
			s := in.Shelving(j.Op.Pool, nil, u.given.Now)
			if !u.planSecondSet(holds, s, u.estimateImagesMiB(in), j.Op.Reason) {
				u.warnSoleCopy(s, "no other host can take a copy")
			}
		}
	}
	for _, s := range u.given.State.Shelved.All() {
		a := s.Instance.Address
		if want := u.given.Index.Instances[a]; s.IsLocal() && want != nil && want.State == spec.Shelved &&
			!holds.Has(a) && len(u.draft.JobsOf(a)) == 0 {
			u.restoreSecondSet(holds, s)
		}
	}
}

// restoreSecondSet makes up for a set of images that is missing, or whose host is going.
func (u *Updater) restoreSecondSet(holds input.Holds, recorded *state.Shelved) {
	reason := u.secondSetReason(recorded)
	if reason.Code == "" {
		return
	}
	s := u.hosts.Readable(recorded)
	if s == nil || u.hosts.IsFenced(s.Host) || u.given.Index.Hosts[s.Host] == nil || u.hosts.LacksImages(s.Sets()[0]) {
		u.warnSoleCopy(recorded, "they can't be copied from there now")
		return
	}
	var bytes int64
	for _, image := range s.Images {
		bytes += cmp.Or(image.FileBytes, image.Disk.Bytes)
	}
	switch {
	case holds.Has(s.Host), u.planSecondSet(holds, s, bytes>>20+1, reason):
	case s.Replica != nil && u.given.Index.Hosts[s.Replica.Host] == nil:
		u.addImageCopy(s, u.hosts.Get(s.Host), reason, "its images here are verified")
		u.warnSoleCopy(&state.Shelved{Instance: s.Instance, Host: s.Host}, "no other host can take a copy")
	case s.Replica != nil && u.hosts.LacksImages(*s.Replica):
		u.addImageCopy(s, u.hosts.Get(s.Host), reason, "its images here are verified, and the next plan copies them")
	case reason.Code != draft.StateReason(spec.Shelved).Code: // That much was said when it was shelved.
		u.warnSoleCopy(s, reason.Message+", and no other host can take a copy")
	}
}

// secondSetReason returns why the images need a new second set, or the zero Reason. A host that is only drained keeps
// its set while another that stays has one too.
func (u *Updater) secondSetReason(s *state.Shelved) state.Reason {
	stays := false
	for _, set := range s.Sets() {
		switch name := "host " + u.given.HostName(set.Host); u.given.State.HostMode(set.Host) {
		case "":
			return state.Reason{Code: plan.ReasonHostRemoved, Message: name + " has left the spec"}
		case spec.ModeFenced:
			return state.Reason{Code: plan.ReasonHostFenced, Message: name + " is fenced"}
		}
		if u.hosts.LacksImages(set) {
			return state.Reason{Code: plan.ReasonFoundMissing,
				Message: "its images are missing on " + u.given.HostName(set.Host)}
		}
		stays = stays || u.given.Stays(set.Host)
	}
	switch {
	case !stays:
		return state.Reason{Code: plan.ReasonHostDrain, Message: "host " + u.given.HostName(s.Host) + " is draining"}
	case s.WantsReplica && s.Replica == nil:
		return draft.StateReason(spec.Shelved)
	}
	return state.Reason{}
}

// planSecondSet plans to copy images to the host with the most space among those that the instance could run on, were
// it not pinned. It reports whether there is one.
func (u *Updater) planSecondSet(holds input.Holds, s *state.Shelved, dataMiB int64, reason state.Reason) bool {
	q := u.picker.Request(u.given.Index.Instances[s.Instance.Address])
	q.Host, q.Pool = "", s.Pool
	size := state.Size{DiskMiB: shelfMiB(&fleet.Instance{Have: &s.Instance}, s.Pool, dataMiB)}
	best, most := -1, int64(0)
	for i, h := range u.future.Hosts {
		if s.IsOn(h.Address) || h.Refusal != "" || holds.Has(h.Address) || !u.given.Scheduler.Suits(u.future, q, i) {
			continue
		}
		p := h.Pool(s.Pool)
		if free := p.AllowedMiB - p.Used(); free > most && h.Limits.FitsPool(size, s.Pool, p.Room, p.Used()) == nil {
			best, most = i, free
		}
	}
	if best < 0 {
		return false
	}
	j := u.addImageCopy(s, u.hosts.All[best], reason, "its images are copied, so that they outlive either host")
	j.Change.To = j.Op.To
	u.future.Discard(best, s.Pool, size.DiskMiB)
	return true
}

func (u *Updater) addImageCopy(s *state.Shelved, to *fleet.Host, reason state.Reason, detail string) *draft.Job {
	j := u.draft.Act(&fleet.Instance{Have: &s.Instance}, state.CopyShelvedImages, plan.ActCopyShelvedImages, reason)
	j.Op.From, j.Op.To, j.Change.From, j.Change.Details = s.Host, to.Address(), s.Host, []string{detail}
	if s.Replica != nil {
		j.Change.Details = append(j.Change.Details, "those on "+u.given.HostName(s.Replica.Host)+" go to the trash")
	}
	if claim := u.draft.Claims[to]; claim != nil {
		j.WaitFor(claim)
	}
	return j
}

func (u *Updater) warnSoleCopy(s *state.Shelved, why string) {
	a := s.Instance.Address
	u.draft.Warn(plan.Message{Code: plan.CodeSoleCopy, Address: a, Source: u.given.Index.Instances[a].Source,
		Summary: fmt.Sprintf("the images of %s are only on %s: %s", a, fleet.DescribeHolders(u.given, s), why),
		Detail: []string{
			"It can't come back without them. A plan copies them once they can be read and another host has room.",
		}})
}
