package simulation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// The outsiders are people and tools that work on the hosts without telling novaplan.

// pickDomain returns the domain of a random instance that fits, on its recorded host, which has power.
func (s *simulation) pickDomain(fits func(*state.Instance, sim.DomainTruth) bool) (sim.DomainTruth, bool) {
	truth := s.world.Truth()
	in := pickFrom(s, s.newestRecord().Instances.All(), func(in *state.Instance) bool {
		d, ok := s.domainOf(truth, in)
		return ok && fits(in, d)
	})
	if in == nil {
		return sim.DomainTruth{}, false
	}
	return s.domainOf(truth, in)
}

// domainOf returns an instance's domain on its recorded host, unless that host is without power or said to be.
func (s *simulation) domainOf(truth sim.Truth, in *state.Instance) (sim.DomainTruth, bool) {
	i := slices.IndexFunc(truth.Domains, func(d sim.DomainTruth) bool {
		return d.UUID == in.UUID && d.Host == in.Host.Short()
	})
	isFenced := s.newestRecord().HostMode(in.Host) == spec.ModeFenced
	if i < 0 || s.isDown(in.Host.Short()) || isFenced && !s.healed {
		return sim.DomainTruth{}, false
	}
	return truth.Domains[i], true
}

// startByHand starts a random guest that is off.
func (s *simulation) startByHand() {
	if d, ok := s.pickDomain(s.mayStartByHand); ok {
		s.startDomainByHand(d)
	}
}

// mayStartByHand reports whether a careful operator would start a domain. Nothing can protect a guest from one who
// starts it a second time, on a definition that a late call or an unfinished operation has left outdated, or while a
// rewire writes its config drive or its image is put back.
func (s *simulation) mayStartByHand(in *state.Instance, d sim.DomainTruth) bool {
	op := s.newestRecord().Busy(in.Address)
	return d.Power == hypervisor.PowerOff && s.world.Truth().Runs[d.UUID] == nil && in.Phase == state.Active &&
		!in.StaleDrive && !s.standsOnPartialImage(d) &&
		(op == nil || !op.Kind.FromDead() && op.Action != state.Create && op.Action != state.Rewire) &&
		(s.hasLastWrites(d.UUID, d.Sees) || op != nil && op.Action.ExchangesDisks()) &&
		!hasOldDisk(s.newestRecord(), in, d)
}

// hasOldDisk reports whether a domain has a disk that the record has put into the trash, or a volume that it has
// detached.
func hasOldDisk(st state.State, in *state.Instance, d sim.DomainTruth) bool {
	op := st.Busy(in.Address)
	for _, trash := range st.Trash.All() {
		if (op == nil || !op.Action.ExchangesDisks()) && (trash.Pool.Shared || trash.Host == in.Host) &&
			slices.ContainsFunc(trash.Disks, func(old state.Disk) bool { return slices.Contains(d.Disks, old.Path) }) {
			return true
		}
	}
	return slices.ContainsFunc(identifyViews(d.UUID, d.Sees), func(id judge.DiskID) bool {
		return id != "" && !slices.Contains(ownersOf(in), id.Owner())
	})
}

func (s *simulation) startDomainByHand(d sim.DomainTruth) {
	err := s.world.OpenDirect(d.Host).StartDomain(context.Background(), d.UUID)
	s.log("somebody starts %s on %s: %v", d.Name, d.Host, err)
	s.counts.Outsiders++
}

// isIdle reports whether no operation is open for an instance.
func (s *simulation) isIdle(in *state.Instance) bool {
	for op := range s.newestRecord().Open() {
		if op.Instance == in.Address {
			return false
		}
	}
	return in.Phase == state.Active
}

// undefineByHand removes the domain of an idle instance, and leaves its disks.
func (s *simulation) undefineByHand() {
	d, ok := s.pickDomain(func(in *state.Instance, d sim.DomainTruth) bool {
		return s.isIdle(in) && !d.Migrating && d.Stamp != nil && in.Address.Tenant() != clientStack &&
			// Only the definition knows of an overlay that has just come or gone.
			!slices.ContainsFunc(d.Sees, s.isOverlayOfOutsider) &&
			!slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return strings.Contains(d.Path, overlayPrefix) })
	})
	if !ok {
		return
	}
	ctx, h := context.Background(), s.world.OpenDirect(d.Host)
	_ = h.DestroyDomain(ctx, d.UUID) // It may be off.
	s.log("somebody undefines %s on %s: %v", d.Name, d.Host, h.UndefineDomain(ctx, d.UUID))
	s.counts.Outsiders++
}

// unstampByHand removes the stamp of an adopted guest, as a tool does that defines it anew.
func (s *simulation) unstampByHand() {
	d, ok := s.pickDomain(func(in *state.Instance, _ sim.DomainTruth) bool { return in.Found != nil && s.isIdle(in) })
	if ok {
		err := s.world.OpenDirect(d.Host).SetStamp(context.Background(), d.UUID, hypervisor.Stamp{})
		s.log("somebody removes the stamp of %s on %s: %v", d.Name, d.Host, err)
		s.counts.Outsiders++
	}
}

// overlayPrefix begins the name of an outsider's snapshot.
const overlayPrefix = "outsider"

func (s *simulation) isOverlayOfOutsider(d sim.DiskView) bool {
	return strings.HasPrefix(path.Ext(d.Path), "."+overlayPrefix)
}

// snapshotByHand takes an external snapshot of an idle guest, as backup products do, and commits it later.
func (s *simulation) snapshotByHand() {
	d, ok := s.pickDomain(func(in *state.Instance, d sim.DomainTruth) bool {
		return s.isIdle(in) && d.Power == hypervisor.PowerRunning && !s.mayChangeLate(d.UUID) &&
			!slices.ContainsFunc(d.Sees, func(v sim.DiskView) bool { return s.isOverlayOfOutsider(v) || !isFile(v.Path) })
	})
	if !ok {
		return
	}
	overlays, err := s.world.SnapshotDisks(d.Host, d.UUID, fmt.Sprint(overlayPrefix, s.counts.Steps))
	for _, o := range overlays {
		s.overlays[o.From] = o.To
	}
	s.log("somebody takes an external snapshot of %s on %s: %v", d.Name, d.Host, err)
	s.counts.Outsiders++
	s.schedule(s.randomDuration(time.Minute, 10*time.Minute), s.commitSnapshots)
}

// commitSnapshots commits the outsiders' overlays of all guests on which nothing works.
func (s *simulation) commitSnapshots() {
	truth, st := s.world.Truth(), s.newestRecord()
	for _, in := range st.Instances.All() {
		d, ok := s.domainOf(truth, in)
		if ok && s.healed && s.isIdle(in) && d.Power == hypervisor.PowerSaved &&
			slices.ContainsFunc(d.Sees, s.isOverlayOfOutsider) { // The plan says to start it first.
			s.startDomainByHand(d)
		}
		for _, view := range d.Sees {
			if ok && st.Busy(in.Address) == nil && s.isOverlayOfOutsider(view) {
				err := s.world.CommitDisk(d.Host, d.UUID, view.Path)
				s.log("somebody commits %s on %s: %v", view.Path, d.Host, err)
			}
		}
	}
}

// clone is a domain of an outsider that stands on a file of ours. It stays off, as QEMU's locks demand.
type clone struct{ host, uuid, file string }

// cloneDisk makes a clone of a disk of an idle instance, or of a file that the trash will keep for a while. The clone
// may name the file in another way.
func (s *simulation) cloneDisk() {
	st := s.newestRecord()
	var files []clone
	for _, in := range st.Instances.All() {
		if s.isIdle(in) && len(in.BackedUpDisks()) > 0 {
			files = append(files, clone{host: in.Host.Short(), file: in.BackedUpDisks()[0].Path})
		}
	}
	if s.random.IntN(2) == 0 {
		files = nil
	}
	for _, trash := range st.Trash.All() {
		if time.Until(trash.Expires) > time.Minute && trash.Purged == nil && len(trash.Disks) > 0 &&
			trash.Disks[0].Role != string(hypervisor.DiskConfig) {
			files = append(files, clone{host: trash.Host.Short(), file: trash.Disks[0].Path})
		}
	}
	files = slices.DeleteFunc(files, func(c clone) bool { // Its maker deletes an overlay without asking.
		return c.host == "" || s.mayChangeLate(c.file) || strings.Contains(c.file, overlayPrefix)
	})
	if len(files) == 0 {
		return
	}
	c, name := pick(s, files), fmt.Sprint("clone", s.counts.Steps)
	if isFile(c.file) {
		c.file = s.respell(c.host, c.file, name)
	}
	var err error
	c.uuid, err = s.world.CloneDisk(c.host, name, c.file)
	if err != nil {
		return
	}
	s.log("somebody clones %s on %s", c.file, c.host)
	s.clones = append(s.clones, &c)
	s.counts.Outsiders++
	s.schedule(s.randomDuration(5*time.Minute, 20*time.Minute), func() { s.removeClone(&c) })
}

// respell returns a random path that leads to a file.
func (s *simulation) respell(host, file, name string) string {
	dir, base := path.Split(file)
	link := "/srv/links/" + name
	switch s.random.IntN(4) {
	case 0:
		return dir + "/" + base
	case 1:
		s.world.Link(host, link, file)
		return link
	case 2:
		s.world.Link(host, link, dir)
		return link + "/" + base
	}
	return file
}

func (s *simulation) removeClone(c *clone) {
	if !slices.Contains(s.clones, c) {
		return
	}
	s.log("somebody removes the clone of %s on %s", c.file, c.host)
	ctx, h := context.Background(), s.world.OpenDirect(c.host)
	d, err := h.GetDomain(ctx, c.uuid)
	if err == nil {
		err = h.UndefineDomain(ctx, c.uuid)
	}
	if err == nil {
		err = h.DeleteVolume(ctx, hypervisor.Pool{Path: path.Dir(d.Disks[0])}, path.Base(d.Disks[0]))
	}
	if err != nil && !hypervisor.IsPoolSilent(err) { // Its overlay stays in a pool that hangs.
		s.failf("I7: the clone of %s on %s is not as it was: %v", c.file, c.host, err)
	}
	s.clones = slices.DeleteFunc(s.clones, func(other *clone) bool { return other == c })
}

// shareFolder puts legacyFolder on shared storage once the trash has an old copy in it, and says so in the spec.
func (s *simulation) shareFolder() {
	w, st := s.workload.storage, s.newestRecord()
	isOldCopy := func(t *state.Trash) bool { return t.ID != t.UUID && t.Pool.Path == legacyFolder }
	if w.vmsShared || s.mayChangeLate(legacyFolder) || pickFrom(s, st.Trash.All(), isOldCopy) == nil ||
		slices.ContainsFunc(w.legacy, s.isUnclearWhereItIs) {
		return
	}
	for _, trash := range st.Trash.All() {
		if trash.ID == trash.UUID && trash.Pool.Path == legacyFolder {
			return // No domain tells the disks of a terminated guest from their old copies.
		}
	}
	s.log("somebody moves %s to shared storage", legacyFolder)
	for _, c := range slices.Clone(s.clones) { // Old copies are left behind.
		s.removeClone(c)
	}
	s.world.ShareFolder(legacyFolder)
	w.vmsShared = true
	s.counts.Outsiders++
}

// isUnclearWhereItIs reports whether an outsider can't tell a guest's disks from their old copies, because it is being
// worked on, has no domain, has one on a host that it has left, or runs on an overlay.
func (s *simulation) isUnclearWhereItIs(g *legacyGuest) bool {
	st := s.newestRecord()
	in, recorded := st.Instances.Get(string(g.address()))
	truth := s.world.Truth()
	d, defined := findDomain(truth, g.uuid)
	isTwin := func(other sim.DomainTruth) bool { return other.UUID == g.uuid && other.Host != d.Host }
	return recorded && (!s.isIdle(in) || in.Host.Short() != d.Host) || !defined && (recorded || g.forgotten) ||
		slices.ContainsFunc(truth.Domains, isTwin) || slices.ContainsFunc(d.Sees, s.isOverlayOfOutsider)
}

// longestWay is how long after it was sent a call may take effect, unless its host hangs.
const longestWay = maxLateDelay + 4*time.Minute

// sentCall is a call about a file or a domain that has had no answer.
type sentCall struct {
	host, subject string
	at            time.Time
}

// isOnItsWay reports whether a call may still take effect. A host that hangs keeps it for as long as that lasts. The
// caller must hold s.mu.
func (s *simulation) isOnItsWay(call *sentCall) bool {
	_, isOut := s.conditions[call.host]
	return time.Since(call.at) < longestWay || isOut && s.outSince[call.host].Sub(call.at) < longestWay
}

// noteCall notes that a member sends a call that deletes a file or changes a definition, until answered is called.
func (s *simulation) noteCall(host, subject string) (answered func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	call := &sentCall{host, subject, time.Now()}
	s.unanswered = append(s.unanswered, call)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unanswered = slices.DeleteFunc(s.unanswered, func(other *sentCall) bool { return other == call })
	}
}

// mayChangeLate reports whether a call about a domain, a file, or any file in a folder may still be on its way. It
// would undo what an outsider does now.
func (s *simulation) mayChangeLate(subject string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.unanswered, func(call *sentCall) bool {
		return (call.subject == subject || path.Dir(call.subject) == subject) && s.isOnItsWay(call)
	})
}

// dismissOutsiders makes the outsiders clear up.
func (s *simulation) dismissOutsiders() {
	for _, c := range slices.Clone(s.clones) {
		s.removeClone(c)
	}
	s.commitSnapshots()
}
