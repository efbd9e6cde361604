package simulation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// remedy is what the operator has done for a guest that the faults have left frozen.
type remedy struct{ uuid, name, why, code string }

// noteRemedy notes each remedy that the operator tries for a guest, once.
func (s *simulation) noteRemedy(r remedy) {
	s.log("the operator tries %s for %s: %s; it is %v", r.code, r.name, r.why, s.describeDomains(r.uuid))
	isSame := func(tried remedy) bool { return tried.uuid == r.uuid && tried.code == r.code }
	if !slices.ContainsFunc(s.remedies, isSame) {
		s.remedies = append(s.remedies, r)
	}
}

// judgeRemedies reports the freezes as remedied if the fleet has converged and no invariant is broken. Otherwise the
// checks have reported what is wrong.
func (s *simulation) judgeRemedies() {
	if s.failed() {
		return
	}
	for _, r := range s.remedies {
		s.notef(remedied, "%s needed %s: %s", r.name, r.code, r.why)
	}
	s.remedies = nil
}

func isFrozen(in *state.Instance) bool { return in.Phase == state.Frozen }

// hasFormerDisk reports whether a late call has given an adopted guest's definition a disk that is in the trash.
func (s *simulation) hasFormerDisk(in *state.Instance) bool {
	d, ok := s.domainOf(s.world.Truth(), in)
	return ok && in.Found != nil && s.isIdle(in) && slices.ContainsFunc(d.Definition.Disks, func(has hypervisor.Disk) bool {
		return s.newestRecord().FormerDisk(in, []state.Disk{{Path: has.Path}}) != ""
	})
}

// isSentToResolve reports whether a guest's domain is gone and couldn't be restored. If its disks are the cause, the
// error names resolve.
func (s *simulation) isSentToResolve(in *state.Instance) bool {
	if _, ok := s.domainOf(s.world.Truth(), in); ok || !s.isIdle(in) {
		return false
	}
	for _, op := range s.newestRecord().Operations.All() {
		if op.Phase == state.Failed && op.Instance == in.Address && op.Action == state.RecreateDomain {
			return true
		}
	}
	return false
}

// lacksNeededLayer reports whether the record says that a guest needs a layer which its domain doesn't have, as an
// archive from before the merge does. The rounds of its replica then fail, and their error names resolve.
func (s *simulation) lacksNeededLayer(in *state.Instance) bool {
	d, ok := s.domainOf(s.world.Truth(), in)
	return ok && s.isIdle(in) && s.newestRecord().ReplicaOf(in) != nil &&
		slices.ContainsFunc(in.Layers, func(l state.Layer) bool { return l.Needed && !slices.Contains(d.Disks, l.Top) })
}

// resolveWhere runs novaplan resolve for the instances that need it. Nothing else is tried for a frozen guest, so one
// that it leaves frozen keeps the fleet from converging.
func (s *simulation) resolveWhere(needs func(*state.Instance) bool) {
	_, c := s.pickController()
	for _, in := range s.newestRecord().Instances.All() {
		if !needs(in) || c == nil {
			continue
		}
		req := wire.ResolveRequest{Address: string(in.Address), By: byOperator}
		all, err := c.Resolve(context.Background(), req)
		if err == nil && all.Why != "" {
			s.noteRemedy(remedy{in.UUID, req.Address, all.Why, "resolve"})
			kept := s.chooseCopy(in, all)
			req.Keep, req.Digest = kept.Name, all.Digest
			end := s.consentToResolve(in, kept)
			_, err = c.Resolve(context.Background(), req)
			end(err)
		}
		s.log("the operator keeps %q of %+v: %v", req.Keep, all, err)
	}
}

// chooseCopy returns the copy that novaplan calls the newest. Only without one does the operator look into the files.
func (s *simulation) chooseCopy(in *state.Instance, all *wire.Copies) wire.Copy {
	rank := func(c wire.Copy) int {
		views := s.viewCopy(c)
		isCurrent := c.Refusal == "" && len(views) > 0 && s.hasLastWrites(in.UUID, views)
		isHalfCopied := c.Integrity == wire.CopyUnknown && slices.ContainsFunc(views, func(v sim.DiskView) bool {
			return slices.Contains(v.Data[:], sim.Residue)
		})
		return slices.Index([]bool{c.Newest, isCurrent, c.Refusal == "" && !isHalfCopied, true}, true)
	}
	return slices.MinFunc(all.Copies, func(a, b wire.Copy) int { return rank(a) - rank(b) })
}

// viewCopy reads the files of a copy that novaplan resolve lists.
func (s *simulation) viewCopy(c wire.Copy) (views []sim.DiskView) {
	for _, f := range c.Files {
		data, err := s.world.ReadFile(spec.Address(c.Host).Short(), f.Path)
		views = append(views, sim.DiskView{
			Disk: hypervisor.Disk{Path: f.Path, Role: hypervisor.DiskRole(f.Role)}, Data: data, Broken: err != nil,
			Below: s.backingFilesOf(f.Path),
		})
	}
	return views
}

// backingFilesOf returns the files that a path stands on directly, on any host.
func (s *simulation) backingFilesOf(file string) (all []string) {
	for _, d := range s.world.Truth().Disks {
		if d.Path == file && d.BackingPath != "" {
			all = append(all, d.BackingPath)
		}
	}
	return all
}

// takeOverRestamped runs the takeover that a plan asks for if a guest has a stamp although it was given back, or its
// adoption failed.
func (s *simulation) takeOverRestamped() {
	_, c := s.pickController()
	if c == nil {
		return
	}
	st, needed := s.newestRecord(), false
	s.noteKinds(st)
	for _, d := range s.world.Truth().Domains {
		address := spec.NewAddress("instance", d.Name)
		_, recorded := st.Instances.Get(string(address))
		_, hasFailed := s.failedAdoptions.Load(address) // A fenced host then keeps its stamp, or gets it late.
		if !recorded && (s.isRestamped(d) || d.Stamp != nil && hasFailed) {
			s.noteRemedy(remedy{d.UUID, d.Name, "it has a stamp, but isn't recorded", string(plan.RemedyTakeover)})
			needed = true
		}
	}
	if !needed {
		return
	}
	if err := c.Takeover(context.Background(), nil, nil, byOperator); err != nil {
		s.log("takeover: %v", err)
	}
}

// attachment is a volume's file in a domain.
type attachment struct{ uuid, path string }

// detachLateVolumes does what a refused deletion or move of a volume asks for, if a late attachment is the cause.
func (s *simulation) detachLateVolumes() {
	st := s.newestRecord()
	for _, op := range st.Operations.All() {
		if op.Phase != state.Failed || op.Instance != "" || op.Action != state.DeleteVolume && op.Action != state.MoveDisks {
			continue
		}
		for _, d := range s.world.Truth().Domains {
			file := op.Volume.Path
			if _, late := s.lateAttachments.Load(attachment{d.UUID, file}); !late || !slices.Contains(d.Disks, file) ||
				isAttached(st, file) {
				continue
			}
			s.noteRemedy(remedy{d.UUID, d.Name, "it got " + file + " back late", "detach-disk"})
			if err := s.world.OpenDirect(d.Host).DetachDisk(context.Background(), d.UUID, file); err != nil {
				s.log("detach-disk: %v", err)
			}
		}
	}
}

// isAttached reports whether the record gives a file to any instance.
func isAttached(st state.State, file string) bool {
	for _, in := range st.Instances.All() {
		if slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Path == file }) {
			return true
		}
	}
	return false
}

// endBlockingStops starts the guests that a recorded stop keeps in their rescue or suspended, as the refusals of their
// edits advise.
func (s *simulation) endBlockingStops() {
	truth := s.world.Truth()
	for _, in := range s.newestRecord().Instances.All() {
		if d, _ := s.domainOf(truth, in); hasRecordedStop(in) && (in.Rescued() || d.Power == hypervisor.PowerSaved) {
			s.ask(plan.Ask{Action: plan.AskStart, Instance: in.Address})
		}
	}
}
