package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/spec"
)

// putChunk stores a chunk after checking its size and digest.
func (t *transition) putChunk(c *PutChunk) *Refusal {
	if c.Sweep && t.Level >= levelTeams {
		t.dropChunks(t.allChunks())
		return nil
	}
	if len(c.Data) > MaxChunk {
		return refuse(Invalid, "chunk %.12s has %d bytes, the most is %d", c.Digest, len(c.Data), MaxChunk)
	}
	if c.Digest != digestOf(c.Data) {
		return refuse(Invalid, "chunk %.12s is not what its digest says", c.Digest)
	}
	if _, ok := t.Chunks.Get(c.Digest); !ok {
		t.Chunks = t.Chunks.With(c.Digest, &Chunk{Digest: c.Digest, Data: c.Data})
	}
	return nil
}

// approve commits a plan. It is the only command that changes the spec of a folder's stack.
func (t *transition) approve(c *Approve) (refused *Refusal) {
	t.original, refused = t.findOriginalRequest(c)
	if refused != nil || t.original != nil {
		return refused
	}
	if t.Site.Holds() {
		return refuse(WrongPhase, SiteHeld)
	}
	if c.Tenant && t.Level < levelStacks {
		return t.requireLevel(levelStacks)
	}
	if head := t.Head(c.TenantName()); c.Base != head {
		return refuse(Stale, "the plan was made for revision %d, revision %d is applied", c.Base, head)
	}
	before := t.State
	ops, refused := t.collectOperations(c)
	if refused != nil {
		return refused
	}
	if refused := t.cancelReplaced(c); refused != nil {
		return refused
	}
	if refused := t.recordIntent(c); refused != nil {
		return refused
	}
	t.applyDiscards(c)
	if refused := t.consumePendingPlan(c); refused != nil {
		return refused
	}
	if c.Manifest != nil {
		t.supersedePlans(c.Stack, fmt.Sprintf("revision %d", t.Revision))
	}
	t.endHoldByApproval(c)
	t.Approvals++
	t.pruneOperations(t.tenantFromLevelTeams(c.TenantName()))
	if refused := t.checkLives(t.tenantFromLevelTeams(c.TenantName()), ops); refused != nil {
		return refused
	}
	if refused := t.addPending(c, ops); refused != nil {
		return refused
	}
	if refused := t.linkOperations(c, ops); refused != nil {
		return refused
	}
	if c.Manifest == nil && len(c.Discard) == 0 && t.Level >= levelDefaults {
		refused = t.checkQuotasOfWork(before, ops)
	} else {
		refused = t.checkQuotas(before)
	}
	if refused != nil {
		return refused
	}
	t.makeWay(ops)
	t.pruneChunks(c)
	routine := t.routineOfApproval(c, ops)
	t.rememberRequest(c, routine)
	message := fmt.Sprintf("revision %d, %d operations approved, %d withdrawn", t.Head(c.TenantName()), len(ops), len(c.Cancel))
	if c.Message != "" && t.Level >= levelDefaults {
		message += ": " + c.Message
	}
	t.addEvent(Event{Kind: "revision", By: c.By, Request: c.Request, From: c.From, Tenant: c.TenantName(),
		Message: message, Routine: routine})
	return nil
}

// recordIntent puts in force what an approval says is wanted: its revision or commit, and its stops.
func (t *transition) recordIntent(c *Approve) (refused *Refusal) {
	if c.Manifest != nil {
		refused = t.adoptRevision(c)
	} else if c.SameSpec != nil {
		refused = t.noteCommit(c.SameSpec)
	}
	if refused != nil {
		return refused
	}
	return t.setStops(c.Stops, Event{By: c.By, Request: c.Request, From: c.From})
}

// collectOperations returns the operations of an approval: those in chunks, then the inline ones.
func (t *transition) collectOperations(c *Approve) ([]Operation, *Refusal) {
	var ops []Operation
	if len(c.OperationChunks) > 0 {
		chunks, refused := t.findChunks(c.OperationChunks)
		if refused != nil {
			return nil, refused
		}
		decoded, err := DecodeOperations(chunks...)
		if err != nil {
			return nil, refuse(Invalid, "operations: %v", err)
		}
		ops = decoded
	}
	return append(ops, c.Operations...), nil
}

func (t *transition) findChunks(digests []string) ([]Chunk, *Refusal) {
	chunks := make([]Chunk, 0, len(digests))
	for _, d := range digests {
		chunk, ok := t.Chunks.Get(d)
		if !ok {
			return nil, refuse(Unknown, "chunk %.12s was not put before", d)
		}
		chunks = append(chunks, *chunk)
	}
	return chunks, nil
}

// NoLongerPlanned is the error of an operation that a later plan has withdrawn.
const NoLongerPlanned = "no longer planned"

// cancelReplaced withdraws the operations that the new plan replaces. If one has started, the plan is stale.
func (t *transition) cancelReplaced(c *Approve) *Refusal {
	for _, id := range c.Cancel {
		op, ok := t.Operations.Get(id)
		if !ok || !op.IsWithdrawable() && !op.Phase.Final() {
			return refuse(Stale, "operation %s is no longer pending", id)
		}
	}
	for _, id := range c.Cancel {
		t.withdrawOperation(id, NoLongerPlanned)
	}
	return nil
}

// adoptRevision puts the approved revision in force.
func (t *transition) adoptRevision(c *Approve) *Refusal {
	chunks, refused := t.findChunks(c.Manifest.Chunks)
	if refused != nil {
		return refused
	}
	wanted, err := DecodeSpec(chunks...)
	if err != nil {
		return refuse(Invalid, "revision %d: %v", t.Revision+1, err)
	}
	if refused := t.checkStack(c, wanted); refused != nil {
		return refused
	}
	if refused := t.checkShifts(wanted); refused != nil {
		return refused
	}
	if at := t.HostAtWork(wanted); at != "" {
		return refuse(Stale, "something is being done on %s, which gets another address", at)
	}
	if refused := t.prepareTransfers(wanted, c.By); refused != nil {
		return refused
	}
	rev := *c.Manifest
	rev.Number, rev.Base, rev.Stack, rev.At = t.Revision+1, c.Base, c.Stack, t.Time
	rev.By, rev.Tenant, rev.API = cmp.Or(rev.By, c.By), c.Tenant, false
	if base, ok := t.RevisionByNumber(c.Base); ok && rev.Tip == nil {
		rev.Tip = base.Tip
	}
	t.Revision = rev.Number
	t.Revisions = t.Revisions.With(revisionKey(rev.Number), &rev)
	t.pruneRevisions(c.TenantName())
	if wanted.Fleet != "" && !wanted.Tenant {
		t.Fleet = wanted.Fleet
	}
	t.noteKeptLess(c, wanted)
	t.State = t.Propose(wanted)
	t.rehashFirstBoots(c)
	t.pruneHosts()
	return nil
}

func revisionKey(n uint64) string { return fmt.Sprintf("%020d", n) }

// RevisionByNumber returns a kept revision.
func (st State) RevisionByNumber(n uint64) (*Revision, bool) { return st.Revisions.Get(revisionKey(n)) }

// addPending checks and adds the approved operations.
func (t *transition) addPending(c *Approve, ops []Operation) *Refusal {
	fresh := make(map[string]*Operation, len(ops))
	for i := range ops {
		op := ops[i]
		if _, taken := t.Operations.Get(op.ID); taken || fresh[op.ID] != nil {
			return refuse(Stale, "operation %s is in the record already: the plan was made for an older version of it",
				op.ID)
		}
		if refused := t.prepareOperation(&op, c); refused != nil {
			return refused
		}
		t.followVolumeFiles(&op)
		fresh[op.ID] = &op
		ops[i] = op
	}
	for i := range ops {
		for _, id := range ops[i].After {
			if _, ok := t.Operations.Get(id); !ok && fresh[id] == nil {
				return refuse(Invalid, "operation %s comes after %s, which does not exist", ops[i].ID, id)
			}
		}
	}
	t.Operations = t.Operations.Edit(func(put func(string, *Operation), _ func(string)) {
		for i := range ops { // They are nearly in order, so sorting them costs little.
			put(ops[i].ID, fresh[ops[i].ID])
		}
	})
	for i := range ops {
		t.indexOperation(fresh[ops[i].ID], 1)
	}
	t.markTrashSucceeded(ops)
	t.noteAwaited(ops)
	return t.checkAddressConflicts(ops)
}

// prepareOperation validates a new operation and fills in the fields that the record decides.
func (t *transition) prepareOperation(op *Operation, c *Approve) *Refusal {
	if op.ID == "" || op.Action == "" || op.Subject() == "" {
		return refuse(Invalid, "operation %q: %q of %q", op.ID, op.Action, op.Subject())
	}
	if op.Phase != "" && op.Phase != Pending {
		return refuse(Invalid, "operation %s is %s before it was approved", op.ID, op.Phase)
	}
	op.Phase, op.Epoch, op.Attempt, op.Steps, op.Error = Pending, 0, 0, nil, ""
	op.Revision, op.Approved = t.Revision, t.Time
	op.Request = cmp.Or(op.Request, c.Request)
	if op.Holds() != nil && t.Level < levelTeams {
		return t.requireLevel(levelTeams)
	}
	if refused := t.checkReplicaUse(op); refused != nil {
		return refused
	}
	switch op.Action {
	case TendBackups:
		if op.Backup != nil && t.Level >= levelDefaults {
			job := *op.Backup
			job.By, op.Backup = c.By, &job
		}
	case Create:
		switch op.Kind {
		case Undelete:
			return t.prepareUndelete(op)
		case Unshelve:
			return t.prepareUnshelve(op)
		}
		return t.prepareCreate(op, c)
	case Adopt:
		return t.prepareAdoption(op, c)
	case CreateVolume, DeleteVolume, GrowVolume, Attach, Detach, RestoreVolume:
		return t.prepareVolumeOperation(op, c)
	case Rescue, Unrescue:
		return t.prepareRescue(op)
	case MoveDisks:
		return t.prepareDiskMove(op)
	case Rewire:
		return t.prepareRewire(op)
	case Shelve:
		return t.prepareShelve(op)
	case Revert:
		return t.prepareRebuildRevert(op)
	case Migrate:
		in, ok := t.Instances.Get(string(op.Instance))
		if !ok {
			return refuse(Invalid, "operation %s: %s is not in the record", op.ID, op.Instance)
		}
		op.Size, op.Pool, op.From = op.sizeAfterMove(in), op.Recovery.Relocate(in).Pool, cmp.Or(op.From, in.Host)
		if in.LeavesNova(op.Kind) {
			op.Pool = t.PoolAfter(in, op.Kind)
		}
		if op.Reverts {
			op.Size = Size{}
		} else if op.OntoReplica {
			op.Size = op.Size.WithoutReplicated()
		}
		if op.To == "" || op.To == op.From {
			return refuse(Invalid, "operation %s: %s can't migrate from %q to %q", op.ID, op.Instance, op.From, op.To)
		}
	}
	return nil
}

// prepareCreate sets the identity of a new instance, which is the next incarnation of its address.
func (t *transition) prepareCreate(op *Operation, c *Approve) *Refusal {
	if op.Build == nil || op.To == "" || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: a create needs a host and the record of %s", op.ID, op.Instance)
	}
	in := *op.Build
	lives, _ := t.Lives.Get(string(op.Instance))
	if in.Incarnation == 0 {
		in.Incarnation = lives + 1
	}
	if in.Incarnation <= lives {
		return refuse(Stale, "%s has had %d lives, %d can't begin", op.Instance, lives, in.Incarnation)
	}
	if in.UUID == "" {
		in.UUID = InstanceUUID(t.ClusterID, in.Address, in.Incarnation)
	}
	if _, err := uuid.Parse(in.UUID); err != nil {
		return refuse(Invalid, "operation %s: %q is not a UUID", op.ID, in.UUID)
	}
	if op.Size == (Size{}) {
		op.Size = in.Size
	}
	if op.Size.VCPUs < 0 || op.Size.MemoryMiB < 0 || op.Size.TotalDiskMiB() < 0 || in.TrashRetention < 0 {
		return refuse(Invalid, "operation %s: %s has a negative size or retention", op.ID, op.Instance)
	}
	in.Size, in.Host, in.Phase = op.Size, op.To, Building
	in.Generation = max(in.Generation, 1)
	in.Stack = cmp.Or(in.Stack, c.Stack)
	in.Domain = cmp.Or(in.Domain, DomainName(in.UUID, in.Name))
	op.Build = &in
	return nil
}

// checkAddressConflicts refuses operations that would give one IP address to two instances. An address may be assigned
// again if its owner is about to be terminated or forgotten, or gives it up first.
func (t *transition) checkAddressConflicts(ops []Operation) *Refusal {
	leaving := map[spec.Address]bool{}
	for _, op := range t.Operations.All() {
		if !op.Phase.Final() && (op.Action == Terminate || op.Action == Forget) {
			leaving[op.Instance] = true
		}
	}
	for i := range ops {
		if !ops[i].Brings() && ops[i].Action != Rewire {
			continue
		}
		if a, taken := t.findTakenAddress(&ops[i], func(a spec.Address) bool { return leaving[a] }); taken {
			return refuse(Invalid, "operation %s: %s of %s belongs to %s", ops[i].ID, a.ip, a.network, a.owner)
		}
	}
	return nil
}

// pruneOperations drops operations that ended more than keepFinished ago, or are beyond a tenant's
// maxFinished, and have no pending dependents.
func (t *transition) pruneOperations(tenant string) {
	before := t.Time.Add(-keepFinished)
	var old []string
	var recent []*Operation // of the tenant
	unread := t.awaitedScans()
	for id, op := range t.Operations.All() {
		switch {
		case !op.Phase.Final(), t.hasLeftBitmap(op), slices.Contains(unread, op):
		case op.Ended.Before(before) && !t.hasDependents(id):
			old = append(old, id)
		case tenant != "" && op.Owner() == tenant:
			recent = append(recent, op)
		}
	}
	if len(recent) > maxFinished {
		slices.SortStableFunc(recent, func(a, b *Operation) int { return a.Ended.Compare(b.Ended) })
		if t.Level >= levelDrift {
			recent = uneventfulFirst(recent)
		}
		for _, op := range recent[:len(recent)-maxFinished] {
			if !t.hasDependents(op.ID) {
				old = append(old, op.ID)
			}
		}
	}
	old = t.exceptFailedBackups(t.exceptManualCancels(old))
	if len(old) == 0 {
		return
	}
	t.Operations = t.Operations.Edit(func(_ func(string, *Operation), remove func(string)) {
		for _, id := range old {
			op, _ := t.Operations.Get(id)
			t.indexOperation(op, -1)
			remove(id)
		}
	})
}

// exceptFailedBackups removes the FailedBackups from old.
func (t *transition) exceptFailedBackups(old []string) []string {
	if t.Level < levelDefaults || len(old) == 0 {
		return old
	}
	failed := t.FailedBackups()
	return slices.DeleteFunc(old, func(id string) bool {
		op, _ := t.Operations.Get(id)
		return op.IsBackup() && failed[op.BackedUp()] == op
	})
}

// exceptManualCancels removes from old the manually cancelled operations that are still the latest of their subject.
// They stay in the record so that no controller retries the work automatically.
func (t *transition) exceptManualCancels(old []string) []string {
	last := map[spec.Address]string{}
	for _, id := range old {
		if op, _ := t.Operations.Get(id); op.WasCancelledByHand() {
			last[op.Subject()] = ""
		}
	}
	if len(last) == 0 {
		return old
	}
	for id, op := range t.Operations.All() {
		if latest, asked := last[op.Subject()]; asked && op.Phase.Final() && !op.Background() &&
			(latest == "" || CompareIDs(latest, id) < 0) {
			last[op.Subject()] = id
		}
	}
	return slices.DeleteFunc(old, func(id string) bool {
		op, _ := t.Operations.Get(id)
		a := op.Subject()
		return last[a] == id && (t.hasInstance(a) ||
			t.Desired != nil && (t.Desired.Index.Instances[a] != nil || t.Desired.Index.Volumes[a] != nil))
	})
}

func (st State) hasDependents(id string) bool {
	for range st.index.dependents.Prefix(id + keySep) {
		return true
	}
	return false
}

// pruneChunks drops the chunks that no kept revision or pending plan refers to. An approval without a new revision
// drops only its own operation chunks, because another proposer may be about to refer to the others.
func (t *transition) pruneChunks(c *Approve) {
	if c.Manifest == nil {
		t.dropChunks(c.OperationChunks)
	} else {
		t.dropChunks(t.allChunks())
	}
}

// dropChunks drops those of the chunks that are not used.
func (t *transition) dropChunks(digests []string) {
	used := t.usedChunks()
	for _, d := range digests {
		if !used[d] {
			t.Chunks = t.Chunks.Without(d)
		}
	}
}

func (st State) allChunks() (digests []string) {
	for d := range st.Chunks.All() {
		digests = append(digests, d)
	}
	return digests
}

// usedChunks returns the digests that a kept revision or a pending plan refers to.
func (st State) usedChunks() map[string]bool {
	used := map[string]bool{}
	for _, rev := range st.Revisions.All() {
		for _, d := range rev.Chunks {
			used[d] = true
		}
	}
	for _, p := range st.Plans.All() {
		for _, d := range p.Manifest.Chunks {
			used[d] = true
		}
	}
	return used
}
