package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/simulation/judge"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// This file states an approved plan as a judge.Consent. Nothing else tells the judge about kinds of operation. The
// plan's line says whether the guest is interrupted, and whether any disk may be replaced. Its operation says which
// disks, and gives the other terms. An operation that this file doesn't name has none.

// replacingLines are the lines of a plan from which a user learns that a disk gets other content.
var replacingLines = []plan.ChangeAction{
	plan.ActCreate, plan.ActCreateVolume, plan.ActRescue, plan.ActRebuild, plan.ActRevert,
	plan.ActRevertRebuild, plan.ActRestoreBackup, plan.ActRebuildElsewhere, plan.ActEvacuate,
}

// line is what an approved plan has shown for an operation.
type line struct {
	plan.Change
	looked judge.Time // when the plan's observation read the guest's host
	// isOff is set if the plan also shuts the guest down. It must not be running when it loses a disk then.
	isOff bool
}

// lineKey has the request too, because rival plans give their operations the same IDs.
type lineKey struct{ request, operation string }

// notePlan is called with each plan before its operations are in the record.
func (r *recorder) notePlan(request string, p *plan.Plan, seen *observed.Fleet) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.discards[request] = p.Discard
	requests, shutsDown, isOff := map[string]string{}, map[string]bool{}, map[spec.Address]bool{}
	for _, op := range p.Operations {
		requests[op.ID] = cmp.Or(op.Request, request)
		shutsDown[op.ID] = op.ShutsDown() && op.Action != state.Suspend && op.Recovery == nil
	}
	for _, change := range p.Changes {
		if change.Interrupts && slices.ContainsFunc(change.Operations, func(id string) bool { return shutsDown[id] }) {
			isOff[change.Address] = true
		}
	}
	for _, change := range p.Changes {
		looked := seen.At
		if h := seen.Hosts[change.From]; h != nil && h.Reachable {
			looked = h.LastSeen
		}
		for _, id := range change.Operations {
			if request, isNew := requests[id]; isNew && change.Action != plan.ActUpload {
				r.lines[lineKey{request, id}] = line{change, looked.Sub(r.sim.began), isOff[change.Address]}
			}
		}
	}
}

// followOperations returns the consents that an entry of the record has ended, begun or widened.
func (r *recorder) followOperations(st state.State) (changed []judge.Consent) {
	running := map[string]*state.Operation{}
	for op := range st.Open() {
		if op.Phase != state.Pending && !op.IsReleased() {
			running[op.ID] = op
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.consents)) {
		if c := r.consents[id]; running[id] == nil {
			c.Outcome = judge.Failed
			if op, ok := st.Operations.Get(id); ok && op.Phase == state.Done {
				c.Outcome = judge.Succeeded
			}
			changed = append(changed, c)
			delete(r.consents, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(running)) {
		c, isKnown := r.consents[id]
		if !isKnown {
			c = r.newConsent(st, running[id])
		}
		// on_timeout applies as soon as it is in force. Where post-copy isn't possible, it means a pause too.
		hurries := c.Moves && cmp.Or(st.Whole().Migration.OnTimeout, spec.AbortMigration) != spec.AbortMigration
		rewound := len(c.Rewinds)
		if in, ok := st.Instances.Get(string(running[id].Instance)); ok && running[id].Kind.Returns() {
			r.addFirmwareTerms(&c, st, running[id], in) // The host of its first attempt may have died under it.
		}
		if !isKnown || hurries && !c.Pauses || len(c.Rewinds) > rewound {
			c.Pauses = c.Pauses || hurries
			r.consents[id], changed = c, append(changed, c)
		}
	}
	return changed
}

// followDiscards returns the consents for the shelved guests that an approval has terminated, which takes no operation.
func (r *recorder) followDiscards(st state.State) (ended []judge.Consent) {
	for name, was := range r.last.Shelved.All() {
		trash, ok := st.Trash.Get(was.Instance.UUID) // The plan may have renamed it too.
		if ok && slices.Contains(r.discards[findLastRequest(st)], trash.Instance) {
			ended = append(ended, judge.Consent{
				Name: "the discard of " + name, Owners: []string{was.Instance.UUID}, Outcome: judge.Succeeded,
				GivesUp: identifyDisks(was.Instance.UUID, was.Sets()[0].Disks()),
			})
		}
	}
	return ended
}

// findLastRequest returns the ID of the request that the record has approved last.
func findLastRequest(st state.State) (id string) {
	for _, request := range st.Requests.All() {
		id = request.ID
	}
	return id
}

// newConsent returns the consent of an operation that has just started.
func (r *recorder) newConsent(st state.State, op *state.Operation) judge.Consent {
	shown := r.lines[lineKey{op.Request, op.ID}]
	c := judge.Consent{
		Name:       fmt.Sprintf("operation %s (%s of %s)", op.ID, sequenceName(op.Action, op.Kind), op.Subject()),
		Interrupts: shown.Interrupts,
	}
	effect := op.Variant().Guest
	c.Moves = effect == state.GuestMoved
	// It may undo a start, or needs its guest to be off.
	if effect == state.GuestStarted || effect == state.GuestRecovered || effect.Interrupts() {
		c.InterruptsFrom = shown.looked
	}
	in, _ := st.Instances.Get(string(op.Instance))
	if in != nil {
		c.Owners = ownersOf(in)
		r.addGuestTerms(&c, st, op, in)
		r.addFirmwareTerms(&c, st, op, in)
	}
	if op.Volume != nil {
		c.Owners = append(c.Owners, op.Volume.UUID)
		r.addVolumeTerms(&c, op)
	}
	if op.Action == state.Detach && shown.isOff {
		c.Detaches = nil
	}
	if !slices.Contains(replacingLines, shown.Action) {
		c.Replaces = nil
	}
	for _, owner := range c.Owners {
		r.began[owner] = r.sim.elapsed()
	}
	return c
}

func (r *recorder) addGuestTerms(c *judge.Consent, st state.State, op *state.Operation, in *state.Instance) {
	empty := func(roles ...hypervisor.DiskRole) (all []judge.Disk) {
		for _, role := range roles {
			all = append(all, judge.Disk{ID: newDiskID(in.UUID, string(role))})
		}
		return all
	}
	switch {
	case op.Kind == state.OfDisks:
		isInstant := func(d state.NamedDisk) bool {
			return in.PoolOf(d.Disk).Traits().InstantSnapshots || op.Snapshot.Overlays(d.Name)
		}
		c.Pauses = slices.ContainsFunc(in.BackedUpDisks(), isInstant)
	case op.Action == state.Forget:
		c.GivesBack = true
	case op.Action == state.Create && op.Kind == "":
		c.Replaces = empty(hypervisor.DiskRoot, hypervisor.DiskEphemeral)
	case op.Action == state.Terminate, op.Kind == state.Undelete: // One that fails leaves the disks in the trash.
		c.GivesUp = identifyDisks(in.UUID, in.OwnDisks())
	case op.Action == state.Rescue:
		c.Replaces = empty(hypervisor.DiskRescue)
	case op.IsRestore():
		c.Replaces = r.describeRestore(st, op, in)
	case op.Action == state.RebuildOrRestore:
		c.Replaces = empty(hypervisor.DiskRoot)
	case op.Kind == state.Rebuilt:
		c.Replaces = describeSwaps(st, op, in)
	case op.Intent() == state.Revert:
		c.Replaces = describeKept(in)
	}
	if op.Action == state.Unrescue || op.Kind.LeavesDisks() || op.Recovery != nil {
		c.GivesUp = []judge.DiskID{newDiskID(in.UUID, state.DiskRescue)}
	}
	for i, id := range identifyDisks(in.UUID, in.Disks) { // A lost disk that nothing replaces comes empty.
		isLost := op.Kind.LeavesDisks() && in.Travels(in.Disks[i]) && (!op.IsFailover() || op.Doubt != "") ||
			op.Recovery != nil && slices.Contains(op.Recovery.Blank, in.Disks[i].Path)
		if id != "" && isLost && !slices.ContainsFunc(c.Replaces, func(d judge.Disk) bool { return d.ID == id }) {
			c.Replaces = append(c.Replaces, judge.Disk{ID: id})
		}
	}
}

// describeSwaps returns the disks that the revert of a rebuild or restore takes out of the trash.
func describeSwaps(st state.State, op *state.Operation, in *state.Instance) (all []judge.Disk) {
	for n, entry := range op.RevertedTrash() {
		trash, ok := st.Trash.Get(entry)
		if !ok {
			continue
		}
		top := trash.Disks[len(trash.Disks)-1] // Its layers come last.
		d := judge.Disk{ID: newDiskID(in.UUID, string(hypervisor.DiskRoot)), Place: placeOf(trash.Host, top.Path)}
		if len(op.Swaps) > 0 {
			d.ID = identifyDisks(in.UUID, in.Disks)[op.Swaps[n].Disk]
		}
		all = append(all, d)
	}
	return all
}

// describeRestore returns the disks that a guest gets from a replica, a backup or a snapshot.
func (r *recorder) describeRestore(st state.State, op *state.Operation, in *state.Instance) (all []judge.Disk) {
	if op.IsFailover() {
		return describeReplica(st, in)
	}
	source, contents := r.findSource(op)
	if source == nil {
		return nil
	}
	pairs, _ := source.Replacements(in, op.Backup.Disk) // The plan shows these. Without any, the operation fails.
	for _, p := range pairs {
		id := identifyDisks(in.UUID, in.Disks)[p.To.Index]
		at := slices.IndexFunc(source.Disks, func(d state.BackupDisk) bool { return sourceID(source.UUID, d) == id })
		if at < 0 || strings.Contains(op.Backup.Disk, "=") { // Otherwise a disk must get its own copy.
			at = slices.IndexFunc(source.Disks, func(d state.BackupDisk) bool { return d.Path == p.From.Path })
		}
		d := contents[at]
		d.ID = id
		all = append(all, d)
	}
	return all
}

// findSource returns the backup or snapshot that an operation restores, if any, and where each of its disks is.
func (r *recorder) findSource(op *state.Operation) (source *state.Backup, contents []judge.Disk) {
	if s := op.SourceSnapshot(); s != nil {
		for _, part := range s.AllParts() {
			top := part.Disk.Path
			if trash := r.last.TrashOfPart(s, part); s.Trash != "" && trash != nil && trash.Layers != nil {
				top = trash.Layers[len(trash.Layers)-1].Top
			}
			contents = append(contents, judge.Disk{Place: placeOf(s.Host, top)})
		}
		return s.AsBackup(), contents
	}
	if op.Backup != nil && len(op.Backup.IDs) > 0 {
		b := r.backups[op.Backup.IDs[0]]
		return b.row, b.Disks
	}
	return nil, nil
}

func (r *recorder) addVolumeTerms(c *judge.Consent, op *state.Operation) {
	id := volumeID(op.Volume.UUID)
	if op.Action == state.DeleteVolume || op.Kind == state.Undelete {
		c.GivesUp = []judge.DiskID{id}
	}
	switch op.Action {
	case state.Attach, state.Detach:
		c.Detaches = []judge.DiskID{id}
	case state.CreateVolume, state.RestoreVolume:
		source, contents := r.findSource(op)
		for n, d := range contents {
			d.ID = id
			if len(contents) == 1 || source.Disks[n].Name == op.Backup.Disk {
				c.Replaces = []judge.Disk{d}
			}
		}
	}
}

// addFirmwareTerms adds what the manual says about firmware: it goes back in time with the disks, and a guest whose
// host is lost gets the last saved state.
func (r *recorder) addFirmwareTerms(c *judge.Consent, st state.State, op *state.Operation, in *state.Instance) {
	parts := []string{partTPM, partVariables}
	isNewer := func(f *state.Firmware) bool { return f.Newer }
	hasLostHost := op.Kind.FromDead() || op.Kind.Returns() && (len(st.AllFirmware(in.UUID, state.FirmwareLeft)) > 0 ||
		slices.ContainsFunc(st.AllFirmware(in.UUID, state.FirmwareAside), isNewer))
	if hasLostHost || op.Kind == state.Restore || op.Kind == state.Rebuilt {
		c.Rewinds = parts
	}
	saved := st.FirmwareOf(in.UUID)
	isUnsaved := op.Kind.Returns() && !saved.IsFinal() // Its domain was gone before it left, and the plan says so.
	if (hasLostHost || isUnsaved) && (saved == nil || !saved.Variables.IsSaved()) {
		c.Resets = []string{partVariables}
	}
	if source, _ := r.findSource(op); op.Action == state.Create && op.Kind == "" || source != nil && source.UUID != in.UUID {
		c.Resets = parts
	}
}

// consentToResolve adds the operator's choice of a copy to the history. The caller reports the end of its work.
func (s *simulation) consentToResolve(in *state.Instance, kept wire.Copy) (end func(error)) {
	c := judge.Consent{Name: "resolve of " + string(in.Address), Owners: ownersOf(in), Interrupts: true}
	views := s.viewCopy(kept)
	for n, id := range identifyViews(in.UUID, views) {
		if id != "" && !kept.Newest {
			c.Replaces = append(c.Replaces, judge.Disk{ID: id, Place: placeOf(spec.Address(kept.Host), views[n].Path)})
		}
	}
	s.history.add(judge.Event{Consents: []judge.Consent{c}})
	return func(err error) {
		c.Outcome = judge.Succeeded
		if err != nil {
			c.Outcome = judge.Failed
		}
		s.history.add(judge.Event{Consents: []judge.Consent{c}})
	}
}
