package pending

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Resume adds the unfinished operations to the draft and applies their outcome to the future fleet. Their instances get
// no second operation. Obsolete pending ones are withdrawn, so that their subjects are decided afresh.
//
// Backups that the options leave to the drift controller are skipped, and their instances are returned. Other changes
// to these are planned as usual; the record starts them after the backup.
func Resume(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft,
) (backingUp map[spec.Address]bool) {
	backingUp = map[spec.Address]bool{}
	var open []*state.Operation
	for op := range given.State.Open() {
		switch {
		case op.IsReleased() && (given.Leaves(plan.ReasonBackup) || len(given.Options.Asks) > 0):
		case op.IsScheduledCopy() && given.Leaves(plan.ReasonBackup):
			backingUp[op.Subject()] = true
		case !wouldBeAbandoned(given, op):
			open = append(open, op)
		}
	}
	slices.SortFunc(open, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
	withdrawn := findWithdrawn(given, holds, hosts, open)
	byID, shrinks := map[string]*draft.Job{}, findShrinks(given, open, withdrawn)
	for _, op := range open {
		if withdrawn[op.ID] {
			out.Cancel = append(out.Cancel, op.ID)
			if op.Action == state.CheckReady && op.Phase != state.Pending {
				out.Unchecked[op.Instance] = true
			}
			continue
		}
		j := resumeOperation(given, holds, hosts, future, out, op, shrinks[op.Instance])
		byID[op.ID] = j
		for _, id := range op.After {
			if before := byID[id]; before != nil {
				j.After = append(j.After, before)
			}
		}
	}
	return backingUp
}

// resumeOperation adds the job and the line of one approved operation. shrink is its instance's, or nil.
func resumeOperation(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft,
	op, shrink *state.Operation,
) *draft.Job {
	j := &draft.Job{Op: *op, Approved: true, From: hosts.Ordinal(op.From), To: hosts.Ordinal(op.To), Early: op == shrink}
	address := op.WithGuest().Subject()
	if op.Action == state.CacheImage {
		address = op.Image
	}
	change := &plan.Change{
		Address: address, Name: address.Short(), Action: plan.ActContinue, From: op.From, To: op.To, Kind: op.Kind,
		Reason: state.Reason{
			Code: plan.ReasonApproved, Message: fmt.Sprintf("%s, %s: %s", j.Noun(), op.Phase, op.Reason.Message),
		},
		Operations: []string{op.ID},
	}
	if op.Action == state.CheckReady {
		change.Reason.Message = fmt.Sprintf("readiness check, %s", op.Phase)
	}
	if h := hosts.Get(address); h != nil {
		change.Name = h.Name()
		out.Claims[h] = j
	}
	j.Change = change
	if isShown(given, op, address) && !isLeftToServer(given, holds, op) {
		out.AddChange(change)
	}
	out.Jobs = append(out.Jobs, j)
	if op.Action == state.CheckReady || op.IsReleased() || backsUpDeadGuest(given, hosts, op) {
		j.From = -1 // Other changes of its guest are planned as usual.
		return j
	}
	out.Track(address, j)
	if op.Action == state.MoveSnapshot {
		j.From, j.To = -1, -1
		return j
	}
	applyOutcome(given, future, out, j, shrink)
	if op.Action == state.Adopt || op.Action == state.CopyShelvedImages ||
		op.Action == state.PlaceReplica { // No guest arrives.
		j.To = -1
	}
	if op.Instance != "" && op.Action != state.Migrate && !j.Vacates() { // The instance stays, and frees no room.
		j.From = -1
	}
	return j
}

// backsUpDeadGuest reports whether an operation is a backup of a guest that has gone down, or whose host is fenced.
func backsUpDeadGuest(given *input.Given, hosts *fleet.Hosts, op *state.Operation) bool {
	in, ok := given.State.Instances.Get(string(op.Instance))
	if !ok || !op.ReadsForBackup() || hosts.Get(in.Host) == nil {
		return false
	}
	h := hosts.Get(in.Host)
	if h.Mode() == spec.ModeFenced {
		return true
	}
	return !in.Stopped && h.Reachable && h.Observed != nil &&
		slices.ContainsFunc(h.Observed.Domains, func(d observed.Domain) bool {
			return d.UUID == in.UUID && (d.Power == observed.PowerOff || d.Power == observed.PowerCrashed)
		})
}

// wouldBeAbandoned reports whether an operation has begun on a guest whose host an evacuation assumes to be lost. The
// controller gives it up once that host is fenced.
func wouldBeAbandoned(given *input.Given, op *state.Operation) bool {
	return given.Options.IsWhatIf() && given.Evacuates(op.Instance) && op.Phase != state.Pending && !op.Kind.FromDead()
}

// isShown reports whether an approved operation gets a line in the plan.
func isShown(given *input.Given, op *state.Operation, address spec.Address) bool {
	if op.Action == state.Barrier {
		return false
	}
	if given.IsEvacuation() {
		return given.Evacuates(address) && op.Kind.FromDead()
	}
	if op.Action == state.CheckReady && len(given.Options.Asks) > 0 { // The command must not fail for another guest.
		return false
	}
	return given.Owns(address) || given.Options.IsMaintenance() ||
		(op.Action == state.Migrate || op.Action == state.CopyShelvedImages) && given.Evicts(address)
}

// isLeftToServer reports whether an approved operation goes on without the command, which is about other guests.
func isLeftToServer(given *input.Given, holds input.Holds, op *state.Operation) bool {
	isTarget := func(host spec.Address) bool { return host != "" && given.IsLimited() && given.Chooses(host) }
	if !given.Options.LeavesOthers || isTarget(op.To) || isTarget(op.From) { // A drain waits for arrivals too.
		return false
	}
	isOther := func(a spec.Address) bool { return given.PassesOver(a) || given.IsLimited() && holds.Lists(a) }
	switch subject := op.Subject(); {
	case op.Action == state.CacheImage:
		return given.PassesOver(op.Image)
	case subject.Kind() == "instance", subject.Kind() == "volume":
		return isOther(subject) && isOther(op.WithGuest().Subject()) && (op.Instance == "" || isOther(op.Instance))
	}
	return false
}

// applyOutcome changes the future fleet to how it will be once the job is done.
func applyOutcome(
	given *input.Given, future *placement.Fleet, out *draft.Draft, j *draft.Job, shrink *state.Operation,
) {
	in, recorded := given.State.Instances.Get(string(j.Op.Instance))
	if recorded && j.From >= 0 {
		for _, d := range j.Op.Recovery.LeavingDisks(in) {
			future.Hold(j.From, j.Op.Recovery.Pools[d.Path], d.MiB())
		}
	}
	if j.Op.Action == state.MoveDisks && j.Op.Phase == state.Pending {
		holdRoomForDisks(given, future, j)
	}
	if j.Op.Action == state.PlaceReplica && j.To >= 0 {
		holdRoomForReplica(given, future, out, j)
	}
	if !setOccupant(given, j, shrink) {
		return
	}
	pending := j.Op.Phase == state.Pending
	switch j.Op.Action {
	case state.Create:
		if pending && !recorded && j.To >= 0 {
			j.Arrive(future)
		}
	case state.Migrate:
		if pending && j.To >= 0 {
			j.Arrive(future)
		}
		if j.From >= 0 {
			future.Remove(j.From, j.Occupant)
			j.HoldSource(given, future)
		}
	case state.Resize:
		if j.Early {
			fleet.ApplyShrink(given, future, &j.Op)
		} else if pending {
			fleet.ApplyResize(given, future, &j.Op)
		}
	case state.Rescue:
		if pending && j.From >= 0 {
			future.Hold(j.From, j.Occupant.Pool, j.Op.Size.RescueMiB)
		}
	case state.Terminate:
		if j.From >= 0 && recorded {
			future.Terminate(j.From, j.Occupant)
			out.Terminations[j.Op.Instance] = j
		}
	case state.Shelve:
		if j.From >= 0 && recorded {
			future.Terminate(j.From, j.Occupant)
		}
	}
}

// holdRoomForDisks reserves the room that a pending move of disks will take in its pool.
func holdRoomForDisks(given *input.Given, future *placement.Fleet, j *draft.Job) {
	in, recorded := given.State.Instances.Get(string(j.Op.Instance))
	at := j.To
	if places := future.Places(j.Op.Instance); recorded && len(places) > 0 {
		at = places[len(places)-1]
	}
	switch {
	case at < 0:
	case j.Op.Volume != nil:
		future.Hold(at, j.Op.Pool, j.Op.Volume.MiB())
	case recorded:
		future.Hold(at, j.Op.Pool, in.MiBOutside(j.Op.Pool))
	}
}

// holdRoomForReplica reserves the room that a pending placement of a replica will take.
func holdRoomForReplica(given *input.Given, future *placement.Fleet, out *draft.Draft, j *draft.Job) {
	in, recorded := given.State.Instances.Get(string(j.Op.Instance))
	if build := out.JobsOf(j.Op.Instance)[0].Op.Build; !recorded && build != nil { // That job creates or adopts it.
		in = fleet.WithOwnDisks(build)
	}
	if in != nil && j.Op.Phase == state.Pending {
		future.HoldAll(j.To, fleet.ReplicaRoom(in), 1)
	}
}

// setOccupant fills in the resources of the job's instance, after any shrink, and reports whether they are known.
func setOccupant(given *input.Given, j *draft.Job, shrink *state.Operation) bool {
	if in, recorded := given.State.Instances.Get(string(j.Op.Instance)); recorded {
		j.Occupant = given.Occupant(in)
		if shrink != nil {
			j.Occupant.Size = shrink.Size
		}
		if j.Op.OntoReplica && j.From >= 0 && j.To >= 0 {
			j.Occupant.Replica = fleet.NewReplica(in, j.From, j.To, nil)
		}
		return true
	}
	if j.Op.Build != nil {
		j.Occupant = given.Occupant(j.Op.Build)
	}
	return j.Op.Build != nil
}

// MarkInterruptions flags the resumed operations that will interrupt a running guest, so that the user knows before
// letting them continue.
func MarkInterruptions(given *input.Given, locator *survey.Locator, out *draft.Draft) {
	for _, j := range out.Jobs {
		in, ok := given.State.Instances.Get(string(j.Op.Instance))
		if !j.Approved || j.Op.Phase != state.Pending || !ok || !draft.DisturbsGuest(&j.Op) {
			continue
		}
		j.Change.Interrupts = locator.IsRunning(in)
	}
}
