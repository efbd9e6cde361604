package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/spec"
)

const (
	// roundGroups is the number of instants in an interval at which rounds begin. Those of one instant share their notes.
	roundGroups = 10
	// roundRecheck is how soon a round is considered again that waits for something, or has given way.
	roundRecheck = 10 * time.Second
	// These are the pauses after one failed round, and after many.
	firstRoundPause, longestRoundPause = 30 * time.Second, 15 * time.Minute
	// roundReportInterval is how often RunDue shows the progress of a round.
	roundReportInterval = 10 * time.Second
)

// Statuses returns the status of each replica's rounds, by the UUID of its guest.
func (t *Rounds) Statuses() map[string]planner.RoundStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]planner.RoundStatus, len(t.slots))
	for uuid, slot := range t.slots {
		all[uuid] = slot.status
	}
	return all
}

// scheduler starts the background rounds of one epoch.
type scheduler struct {
	rounds   *Rounds
	epoch    uint64
	isSilent func(spec.Address) bool
	keepsOn  bool // it will start further rounds
	jobs     sync.WaitGroup
	ended    chan struct{}           // signals that a round has ended
	started  map[string]spec.Address // the partner that each guest's last round has counted on, or ""
}

func (t *Rounds) newScheduler(isSilent func(spec.Address) bool) *scheduler {
	return &scheduler{
		rounds: t, epoch: t.env.Record.Term(), isSilent: isSilent, ended: make(chan struct{}, 1),
		started: map[string]spec.Address{},
	}
}

// Run keeps the replicas up to date, until ctx ends or another epoch begins. changes returns a channel that is
// closed when the record changes. isSilent reports whether a host is known not to answer.
func (t *Rounds) Run(ctx context.Context, changes func() <-chan struct{}, isSilent func(spec.Address) bool) error {
	s := t.newScheduler(isSilent)
	s.keepsOn = true
	t.mu.Lock()
	t.isScheduled = true
	t.mu.Unlock()
	defer s.jobs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		changed := changes()
		var wake <-chan time.Time
		if next := s.startDue(ctx); !next.IsZero() {
			if term := t.env.Record.Term(); term != s.epoch {
				return fmt.Errorf("%w: epoch %d is over, it is %d", hostwork.ErrLost, s.epoch, term)
			}
			wake = time.After(time.Until(next))
			task.Report(ctx, nil)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-wake:
		case <-s.ended:
		}
	}
}

// RunDue runs the rounds that are due once, unless Run does. It calls show now and then for each that runs,
// and at the end for each that has succeeded or has to wait. It returns the errors of the others.
func (t *Rounds) RunDue(
	ctx context.Context, isSilent func(spec.Address) bool, show func(spec.Address, planner.RoundStatus),
) error {
	t.mu.Lock()
	isScheduled := t.isScheduled
	t.mu.Unlock()
	if isScheduled || t.env.Record.State().Replicas.Len() == 0 {
		return nil
	}
	s, done := t.newScheduler(isSilent), make(chan struct{})
	s.startDue(ctx)
	go func() {
		s.jobs.Wait()
		close(done)
	}()
	var errs []error
	for isOver := false; !isOver; {
		select {
		case <-done:
			isOver = true
		case <-time.After(roundReportInterval):
		}
		all := t.Statuses()
		for uuid, replica := range t.env.Record.State().Replicas.All() {
			switch status := all[uuid]; {
			case !status.Began.IsZero():
				show(replica.Instance, status)
			case !isOver || ctx.Err() != nil:
			case status.Error != "":
				errs = append(errs, fmt.Errorf("the replica of %s is behind: %s", replica.Instance, status.Error))
			case s.started[uuid] != "" || status.Waits != "":
				show(replica.Instance, status)
			}
		}
	}
	return cmp.Or(ctx.Err(), errors.Join(errs...))
}

// startDue starts the rounds that are due, and stops those that the record no longer allows. It returns when to call it
// again, or the zero time if only a change can bring work.
func (s *scheduler) startDue(ctx context.Context) (next time.Time) {
	table := s.rounds
	table.mu.Lock()
	defer table.mu.Unlock()
	st, now := s.rounds.env.Record.State(), time.Now() // An operation that starts later will find the round in its slot.
	for _, uuid := range slices.Collect(maps.Keys(table.slots)) {
		if _, exists := st.Replicas.Get(uuid); !exists && table.slots[uuid].job != nil {
			table.slots[uuid].job.stop(errRoundGivesWay)
		} else if !exists {
			delete(table.slots, uuid)
			delete(s.started, uuid)
		}
	}
	for uuid, replica := range st.Replicas.All() {
		in, ok := st.Instances.Get(string(replica.Instance))
		if !ok {
			continue
		}
		at := s.consider(ctx, st, in, table.slotOf(uuid), now)
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// consider is startDue for one guest.
func (s *scheduler) consider(
	ctx context.Context, st state.State, in *state.Instance, slot *roundSlot, now time.Time,
) time.Time {
	replica := st.ReplicaOf(in)
	if slot.job != nil {
		partner := s.started[in.UUID]
		if whyGuestRests(st, in) != "" || hasLeftDisks(in, slot.guest) ||
			partner != "" && (partner != replica.Host || whyHostRests(st, partner) != "") {
			slot.job.stop(errRoundGivesWay)
		}
		return time.Time{}
	}
	op := st.Busy(in.Address)
	hasOwnRounds := op != nil && op.OntoReplica // They write to the slot without the mutex.
	isAbandoned := !hasOwnRounds && replica.Next != nil && replica.Next.Token != slot.unused
	due := slot.notBefore
	if soon := slot.ended.Add(firstRoundPause); isAbandoned && soon.Before(due) {
		due = soon // Its remains can't wait for a long pause.
	} else if at := nextRoundAt(st, in, now); !isAbandoned && at.After(due) {
		due = at
	}
	if due.After(now) {
		return due
	}
	slot.status.Waits, slot.status.AwaitsHost = cmp.Or(whyGuestRests(st, in), s.whyUnusable(st, in.Host)), false
	if slot.suspensions > 0 {
		slot.status.Waits = "a deleted snapshot of the guest is being merged"
	}
	if slot.status.Waits != "" {
		return now.Add(roundRecheck)
	}
	slot.status.Waits = s.whyUnusable(st, replica.Host)
	slot.status.AwaitsHost = slot.status.Waits != ""
	if slot.status.AwaitsHost && st.MayBeOff(st.Desired.Index.Hosts[replica.Host]) {
		slot.status.Error = "" // The last round may have failed only because the host was switched off.
	}
	if op != nil {
		slot.status.Waits = fmt.Sprintf("operation %s (%s) has the guest", op.ID, op.Intent())
		isAbandoned = isAbandoned && slot.isQuiet
	}
	switch {
	case slot.status.Waits == "" && !slot.notBefore.After(now):
		s.start(ctx, st, in, slot, replica.Host)
	case isAbandoned: // The guest's file systems may be frozen, and the round's files take room.
		s.start(ctx, st, in, slot, "")
	default:
		return now.Add(roundRecheck)
	}
	return time.Time{}
}

// hasLeftDisks reports whether a guest has stopped using a disk that it had before. The record would skip the note of a
// round that is still sending that, perhaps hours later.
func hasLeftDisks(in, before *state.Instance) bool {
	if in == before {
		return false
	}
	return in.Host != before.Host || slices.ContainsFunc(before.ReplicatedDisks(), func(was state.NamedDisk) bool {
		return !slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Path == was.Path })
	})
}

// nextRoundAt returns when a guest's next round is due. Its UUID decides at which point of each interval that is.
func nextRoundAt(st state.State, in *state.Instance, now time.Time) time.Time {
	replica, interval := st.ReplicaOf(in), spec.DefaultReplicaInterval
	c := replica.Copy
	if !c.Covers(st.KeptInReplica(in)) || c.Host != replica.Host || c.At.After(now) || c.IsInDoubt() ||
		slices.ContainsFunc(c.Disks, isUnsettled) {
		return now
	}
	if block := st.Desired.Index.Instances[in.Address]; block != nil && block.Replica != nil {
		interval = cmp.Or(block.Replica.Interval, interval)
	}
	phase := interval / roundGroups * time.Duration(crc32.ChecksumIEEE([]byte(in.UUID))%roundGroups)
	return c.At.Add(-phase).Truncate(interval).Add(phase + interval)
}

// whyGuestRests returns why the record allows no round to touch a guest, or "".
func whyGuestRests(st state.State, in *state.Instance) string {
	switch {
	case st.Site.Holds():
		return "the site is shut down"
	case st.IsHeld(in.Address.Tenant()):
		return "its stack is held, because the record was restored"
	case in.Phase != state.Active:
		return "the guest is " + string(in.Phase)
	case in.Rescued():
		return "the guest is rescued"
	}
	return whyHostRests(st, in.Host)
}

// whyHostRests returns why the record allows no round to use a host, or "".
func whyHostRests(st state.State, address spec.Address) string {
	block := st.Desired.Index.Hosts[address]
	switch host, known := st.Hosts.Get(string(address)); {
	case block == nil:
		return string(address) + " has left the spec"
	case st.ModeOf(block) == spec.ModeFenced:
		return string(address) + " is fenced"
	case known && (host.Unread || host.Gone):
		return "nobody knows what " + string(address) + " holds"
	case st.Roll.StageOf(block) == state.RollEmpty:
		return string(address) + " is being serviced"
	case st.FencingOf(block).Stage != state.HostUp:
		return string(address) + " is " + string(st.FencingOf(block).Stage)
	}
	return ""
}

// whyUnusable returns why no new work goes to a host, or "". One missed observation doesn't end a round that runs.
func (s *scheduler) whyUnusable(st state.State, host spec.Address) string {
	if why := whyHostRests(st, host); why != "" || !s.isSilent(host) {
		return why
	}
	return string(host) + " doesn't answer"
}

// start begins a round towards a partner. Without one, it only cleans up after an abandoned round. The caller holds
// Rounds.mu.
func (s *scheduler) start(
	ctx context.Context, st state.State, in *state.Instance, slot *roundSlot, partner spec.Address,
) {
	table := s.rounds
	ctx, job := beginRoundWork(ctx)
	slot.job, slot.status.Began, s.started[in.UUID] = job, job.began, partner
	slot.guest, slot.workingSince = in, job.began
	table.running++
	s.jobs.Go(func() {
		defer job.stop(nil)
		err := hostwork.CauseOf(ctx, s.runRound(ctx, st, in, partner))
		table.update(in.UUID, func(slot *roundSlot) {
			table.running--
			slot.ended = time.Now()
			was := slot.status
			slot.job = nil
			slot.status = planner.RoundStatus{Error: was.Error, Failures: was.Failures, CompareError: was.CompareError}
			switch {
			case hostwork.IsAnyOf(err, errRoundGivesWay, context.Canceled) || err == nil && partner == "":
				slot.status.Waits = s.whyInterrupted(in)
				slot.notBefore = slot.ended.Add(max(roundRecheck, slot.notBefore.Sub(slot.ended)))
			case err != nil:
				slot.status.Error, slot.status.Failures = err.Error(), slot.status.Failures+1
				slot.notBefore = slot.ended.Add(pauseAfter(slot.status.Failures, slot.ended.Sub(slot.workingSince)))
			default:
				slot.status = planner.RoundStatus{CompareError: was.CompareError}
				slot.notBefore = slot.ended.Add(time.Second)
			}
		})
		close(job.ended)
		select {
		case s.ended <- struct{}{}:
		default:
		}
	})
}

// pauseAfter returns the pause after that many failed rounds, of which the last took so long. A full copy that keeps
// failing at its end must not load the hosts all the time.
func pauseAfter(failures int, took time.Duration) time.Duration {
	if failures == 1 {
		return firstRoundPause
	}
	return max(took, loop.Delay(failures, firstRoundPause, longestRoundPause))
}

// whyInterrupted returns what a guest's round waits for that has ended early without a failure.
func (s *scheduler) whyInterrupted(in *state.Instance) string {
	st := s.rounds.env.Record.State()
	if replica := st.ReplicaOf(in); replica != nil && s.whyUnusable(st, replica.Host) != "" {
		return s.whyUnusable(st, replica.Host)
	}
	return errRoundGivesWay.Error()
}

// runRound runs a round for a guest that the record st has made due.
func (s *scheduler) runRound(ctx context.Context, st state.State, in *state.Instance, partner spec.Address) error {
	now := s.rounds.env.Record.State()
	current, ok := now.Instances.Get(string(in.Address))
	if !ok || current.UUID != in.UUID {
		return errRoundGivesWay // The guest has gone meanwhile.
	}
	access := s.rounds.env.Begin(now, s.epoch)
	access.Log = access.Log.With("replica", string(in.Address))
	rd := s.rounds.newRound(access.For(current), Use{})
	if rd.replica == nil || rd.replica.Host != st.ReplicaOf(in).Host {
		return errRoundGivesWay
	}
	rd.scheduler, rd.Reporter = s, rd.noteProgress
	if partner == "" {
		return rd.cleanUp(ctx)
	}
	err := rd.run(ctx)
	if err != nil && ctx.Err() == nil && !errors.Is(err, errRoundGivesWay) {
		rd.Log.Warn("a round of a replica has failed", "error", err)
	}
	return err
}

// noteProgress keeps the progress of a background round for its status.
func (rd *round) noteProgress(p planner.Progress) {
	if p.Step == state.StepWarning || p.Step == state.StepNote {
		return
	}
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) {
		if rd.stall != nil && (s.status.Activity != p.Step || s.status.Done != p.Done) {
			rd.stall.Reset(rd.stallLimit())
		}
		if !s.status.Began.IsZero() {
			s.status.Activity, s.status.Done, s.status.Total = p.Step, p.Done, p.Total
		}
	})
}
