package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// Side is one copy of a guest's disks, as it was observed.
type Side struct {
	newest.Side
	Host  spec.Address
	Disks []state.Disk       // those that the guest writes to and the other side doesn't share
	Found *hypervisor.Domain // the guest's domain on Host, if any
	Err   error              // why the domain or a file couldn't be read
}

// Sides is what an operation leaves, and what it gives the guest instead.
type Sides struct {
	Stage    newest.Stage
	Old, New Side
}

// Judge returns the side that counts.
func (s Sides) Judge() newest.Answer {
	return newest.Judge(newest.Facts{Stage: s.Stage, Old: s.Old.Side, New: s.New.Side})
}

func (s Sides) isUndecided() bool { return s.Judge() == newest.Both || s.Judge() == newest.Unknown }

// AllowsSwitch reports whether the new side would count if the operation changed over to it now.
func (s Sides) AllowsSwitch() bool {
	if s.Stage == newest.Offered {
		s.Stage = newest.Switching
	}
	return s.Judge() == newest.New
}

// assumingSourceOff returns the sides as they are if an unread old side is known not to run.
func (s Sides) assumingSourceOff() Sides {
	if s.Old.Domain == newest.Unread {
		s.Old.Domain, s.Old.Err = newest.Fenced, nil
	}
	return s
}

func (s Sides) err() error { return cmp.Or(s.Old.Err, s.New.Err) }

// Observe reads the sides of a migration, of an exchange of disks, or of each disk that changes pools. It commits
// nothing and claims no host. The hosts in off are known to be off, and are not asked.
func Observe(ctx context.Context, env *Env, op state.Operation, off ...spec.Address) ([]Sides, error) {
	r, err := NewRunner(env, op, ResumedRun, nil)
	if err != nil || op.Instance == "" {
		return nil, err
	}
	r.base.SkipClaims(r.inst.Host, op.From, op.To)
	return r.observeSides(ctx, off...), nil
}

func (r *Runner) observeSides(ctx context.Context, off ...spec.Address) (all []Sides) {
	if r.op.Action == state.Migrate {
		return []Sides{r.observeMigration(ctx, off...)}
	}
	here := r.observeDomain(ctx, r.inst.Host, r.inst.Generation, off)
	if before, err := r.recordedInstance(); err == nil && r.op.Action.ExchangesDisks() {
		return []Sides{r.observeExchange(ctx, here, before)}
	}
	if r.op.Action == state.MoveDisks {
		for _, i := range r.journal().MovingDisks() {
			if r.journal().LatestCopy(i).Path != "" {
				all = append(all, r.observePoolMove(ctx, here, i))
			}
		}
	}
	return all
}

func (r *Runner) observeDomain(ctx context.Context, host spec.Address, maxGeneration uint64, off []spec.Address) Side {
	if slices.Contains(off, host) || r.isGivenUp(host) {
		return Side{Host: host, Side: newest.Side{Domain: newest.Fenced, Written: newest.No}}
	}
	d, err := r.findDomain(ctx, host, maxGeneration)
	return sideOf(host, d, err)
}

// sideOf returns a side with the result of reading its domain, and no writes yet.
func sideOf(host spec.Address, d *hypervisor.Domain, err error) Side {
	s := Side{Host: host, Found: d, Err: err, Side: newest.Side{Domain: newest.Off, Written: newest.No}}
	switch {
	case err != nil:
		s.Domain = newest.Unread
	case d == nil:
		s.Domain = newest.Absent
	case d.Power == hypervisor.PowerSaved:
		s.Domain = newest.Suspended
	case d.Power.Active():
		s.Domain = newest.Active
	}
	return s
}

// doubt notes that a side may have been written, unless it is known to.
func (s *Side) doubt() {
	if s.Written == newest.No {
		s.Written = newest.Maybe
	}
}

func (s Side) isReadable() bool { return s.Err == nil && s.Domain != newest.Fenced }

func (s Side) isNamedBy(d *hypervisor.Domain) bool {
	return !slices.ContainsFunc(s.Disks, func(own state.Disk) bool { return !slices.Contains(d.Disks, own.Path) })
}

// observeChains reports whether a side's domain has its disks. Writes to an overlay don't show in the disk below it.
func (r *Runner) observeChains(ctx context.Context, s *Side) (uses bool) {
	if s.Found == nil || s.isNamedBy(s.Found) {
		return s.Found != nil
	}
	uses, s.Err = r.usesThroughOverlays(ctx, s.Host, s.Found, s.isNamedBy)
	if uses {
		s.doubt()
	}
	return uses
}

// observeFiles compares files of a side with the fingerprints that were committed under a token.
func (r *Runner) observeFiles(ctx context.Context, s *Side, token string, files ...disk.Ref) {
	for _, at := range files {
		var same, exists bool
		if s.isReadable() {
			same, s.Err = r.areUnwritten(ctx, token, at)
		}
		if s.isReadable() && !same {
			exists, s.Err = r.fileExists(ctx, at)
		}
		switch _, made := r.journal().EntryOf(at); {
		case same && !made: // An undo may have moved an unchanged copy to the trash.
		case !s.isReadable():
			s.doubt()
		case !same && !exists, r.env.Record.State().HasInTrash(at.Host, at.RecordedPool(), at.Path()):
			s.Missing = true
		case same:
		case disk.TraitsOf(at.Pool).WriteTimes && len(r.journal().CommittedFingerprints(token)) > 0:
			s.Written = newest.Yes
		default:
			s.doubt()
		}
	}
}

// observeMigration reads both ends of a migration, except the hosts in off.
func (r *Runner) observeMigration(ctx context.Context, off ...spec.Address) Sides {
	s := Sides{
		Old: r.observeDomain(ctx, r.op.From, r.inst.Generation, off),
		New: r.observeDomain(ctx, r.op.To, r.inst.Generation+1, off),
	}
	for i, to := range r.journal().DestDisks() {
		d := r.inst.Disks[i]
		if (r.journal().IsCopied(d) || r.journal().IsReverted(d)) && d.Role != string(hypervisor.DiskConfig) {
			s.Old.Disks, s.New.Disks = append(s.Old.Disks, d), append(s.New.Disks, to)
		}
	}
	s.Old.Revived = r.isCommitted(journal.StepRanAtSource)
	r.observeChains(ctx, &s.Old)
	hasCopies := r.observeChains(ctx, &s.New)
	if r.op.Kind == state.Cold {
		r.observeCold(ctx, &s)
	} else {
		r.inferLive(&s, hasCopies)
		r.observeWipe(ctx, &s)
	}
	if s.New.IsInUse() && !hasCopies {
		s.New.Domain = newest.Astray
	}
	if s.Old.Err != nil && s.Old.Found == nil {
		s.Old.Domain = newest.Unread
	}
	return s
}

// observeCold adds the stage and the writes of a cold migration. One that an older release began may lack attempts or
// fingerprints.
func (r *Runner) observeCold(ctx context.Context, s *Sides) {
	token := ""
	if len(r.journal().Attempts()) > 0 {
		token = r.lastAttempt()
	}
	isProven := r.hasCompleteCopy() && len(r.journal().CommittedFingerprints(token)) > 0
	from, to := r.copiedRefs(r.op.From, s.Old.Disks), r.copiedRefs(r.op.To, s.New.Disks)
	switch {
	case r.isCommitted(state.StepMoved):
		s.Stage = newest.Current
	case len(from) > 0 && !isProven && (token != "" || !r.isCommitted("copy")):
		if s.Old.Found == nil && token != "" { // An old copy of the record lacks the later steps.
			r.observeFiles(ctx, &s.Old, token, from...)
		}
		return
	case r.isCommitted(stepLeaving) && !r.isCommitted(stepLeavingRefused) && s.New.Domain != newest.Absent:
		s.Stage = newest.Switching
	default:
		s.Stage = newest.Offered
	}
	if token != "" || s.Stage == newest.Current {
		r.observeFiles(ctx, &s.Old, token, from...)
		r.observeFiles(ctx, &s.New, token, to...)
	}
	if s.New.Missing && s.Stage != newest.Current && r.isCommitted(stepUnusedPrefix+token) {
		s.Stage = newest.Copying
	}
	// Neither the kept disks of a revert nor a TPM have fingerprints.
	hasTPM, isCopied := r.tpmVersion() != "", true
	if s.Stage == newest.Current && s.Old.isReadable() && (s.Old.Found != nil || s.Old.Revived) {
		isCopied, s.Old.Err = isTPMCopied(ctx, r)
	}
	if !isCopied || !s.Old.isReadable() && (hasTPM || r.inst.NeedsCopy()) {
		s.Old.doubt()
	}
	if s.haveNoDomain() && r.hasCompleteCopy() && (r.op.Reverts || hasTPM && len(r.journal().SharedPools()) > 0) {
		s.New.doubt()
	}
}

func (s Sides) haveNoDomain() bool {
	return s.Old.Domain == newest.Absent && s.New.Domain == newest.Absent
}

// isLostAtSource reports whether the domain is at neither end of a migration whose source has the newest disks. The
// migration can then be undone, and a plan finds the domain missing.
func (s Sides) isLostAtSource() bool {
	return s.haveNoDomain() && s.Stage != newest.Current && s.Judge() == newest.Old
}

// inferLive is observeCold for a migration without fingerprints, where only the domains show who may have written.
func (r *Runner) inferLive(s *Sides, hasCopies bool) {
	for _, side := range []*Side{&s.Old, &s.New} {
		if side.Domain == newest.Active && !side.isAt(On, Leaving) {
			side.Domain = newest.Off
		}
	}
	switch {
	case r.isCommitted(journal.StepLanded) || r.isCommitted(state.StepMoved):
		s.Stage = newest.Current
		if r.inst.NeedsCopy() {
			s.New.doubt()
		}
		if r.inst.NeedsCopy() && r.isCommitted(state.StepMoved) && (s.Old.Found != nil || s.Old.Revived) {
			s.Old.doubt()
		}
	case !r.inst.NeedsCopy():
		s.Stage = newest.Offered
	case len(r.journal().Attempts()) > 0:
		s.Stage = newest.Switching
		if s.Old.Domain != newest.Absent || !hasCopies { // libvirt undefines the source once the guest has arrived.
			s.Old.doubt()
		}
		if hasCopies && !s.New.isAt(Halted, Arriving) || !s.New.isReadable() || s.Old.Domain == newest.Absent {
			s.New.doubt()
		}
	}
}

// observeWipe looks for the copies of a live migration whose source can't show that the guest has stayed. If they are
// gone with the domain, the lack of that domain is no proof that the guest never ran on them.
func (r *Runner) observeWipe(ctx context.Context, s *Sides) {
	if s.Stage != newest.Switching || s.Old.isReadable() || s.New.Domain != newest.Absent || !r.mayHaveUsedCopies() {
		return
	}
	for _, at := range r.copiedRefs(r.op.To, s.New.Disks) {
		if exists, err := r.fileExists(ctx, at); err != nil || !exists {
			s.New.Missing, s.New.Err = err == nil, err
			s.New.doubt()
			return
		}
	}
}

// mayHaveUsedCopies reports whether a live migration was sent into the latest copies, and hasn't given them up.
func (r *Runner) mayHaveUsedCopies() bool {
	return len(r.journal().Attempts()) > 0 && r.isCommitted(journal.StepSent+r.lastAttempt()) &&
		!r.isCommitted(stepUnusedPrefix+r.lastAttempt())
}

func (s Side) isAt(states ...EndState) bool {
	return s.Found != nil && slices.Contains(states, endStateOf(*s.Found))
}

// assignDomain leaves the domain of two sides on one host to the side whose disks it has.
func (s *Sides) assignDomain(hasOld, hasNew bool) {
	switch {
	case hasNew:
		s.Old.Domain = newest.Absent
	case hasOld:
		s.New.Domain = newest.Absent
	case s.Old.Found != nil:
		s.Old.Domain, s.New.Domain = newest.Astray, newest.Astray
	}
}

// observePoolMove compares disk i with its latest copy. Backing chains tell nothing here, because a host lists the
// target of a mirror among them.
func (r *Runner) observePoolMove(ctx context.Context, here Side, i int) Sides {
	s, c := Sides{Old: here, New: here}, r.journal().LatestCopy(i)
	s.Old.Disks, s.New.Disks = []state.Disk{r.inst.Disks[i]}, []state.Disk{c.Disk}
	hasOld, hasNew := here.Found != nil && s.Old.isNamedBy(here.Found), here.Found != nil && s.New.isNamedBy(here.Found)
	s.assignDomain(hasOld, hasNew)
	switch {
	case r.isCommitted(journal.StepSwitched + c.Token):
		s.Stage = newest.Current
	case hasNew || r.mayHaveUsed(c):
		s.Stage = newest.Switching
	}
	if s.Stage == newest.Copying || c.Role == string(hypervisor.DiskConfig) {
		return s
	}
	if c.Mirrored || !hasOld || s.Stage == newest.Current {
		s.New.doubt()
	}
	if r.journal().HasFingerprint(c) && !here.IsInUse() && (s.Stage == newest.Switching || hasOld) {
		r.observeFiles(ctx, &s.Old, c.Token, r.refOf(here.Host, r.inst.Disks[i]))
	} else if c.Mirrored && !hasNew && s.Stage == newest.Switching {
		s.Old.doubt()
	}
	return s
}

// observeExchange reads the sides of a rebuild, a restore or a revert. Their disks were never equal.
func (r *Runner) observeExchange(ctx context.Context, here Side, before *state.Instance) Sides {
	without := func(disks, others []state.Disk) []state.Disk {
		return slices.DeleteFunc(slices.Clone(disks), func(d state.Disk) bool {
			return d.Role == string(hypervisor.DiskConfig) ||
				slices.ContainsFunc(others, func(o state.Disk) bool { return o.Path == d.Path })
		})
	}
	s := Sides{Old: here, New: here}
	s.Old.Disks, s.New.Disks = without(before.Disks, r.inst.Disks), without(r.inst.Disks, before.Disks)
	hasOld := r.observeChains(ctx, &s.Old)
	s.assignDomain(hasOld, r.observeChains(ctx, &s.New) && (len(s.New.Disks) > 0 || !hasOld))
	if r.isCommitted("cut") {
		s.Stage, s.Old.Written, s.New.Written = newest.Switching, newest.Maybe, newest.Maybe
	}
	return s
}

// freezeError states what is known of two sides between which only an operator can choose. If one couldn't be read, it
// returns that error instead.
func (r *Runner) freezeError(s Sides) error {
	text := fmt.Sprintf("the old copy of %s on %s is %s; the new one on %s is %s",
		r.inst.Address, r.hostName(s.Old.Host), s.Old.Side, r.hostName(s.New.Host), s.New.Side)
	for i, d := range s.Old.Disks {
		text += "; " + d.Path + " became " + s.New.Disks[i].Path
	}
	return cmp.Or(s.err(), fmt.Errorf("%w: %s", ErrFrozen, text))
}
