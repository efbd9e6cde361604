package simulation

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// witness is the record and the switches of one leader's controller. It judges each decision about fencing by the true
// state of the hosts at that moment, because a disk's lock or good luck may hide a wrong one afterwards.
type witness struct {
	*cluster.Node
	hypervisor.Switches
	sim    *simulation
	member *member
	began  time.Time

	leading context.Context // ends with the leadership

	mu      sync.Mutex
	hosts   map[string]*hostPast
	reached map[string]time.Time // when each other member last gave its view
}

// hostPast holds the last times at which things were true of a host, from where one leader stands.
type hostPast struct {
	silent   map[string]time.Time // by member
	heard    time.Time            // it had been audible for noticeTime
	excused  time.Time            // its libvirt answered, or didn't have to
	unfenced time.Time
	unleased time.Time // it didn't renew a trusted lease, or the other hosts couldn't show that
	intent   time.Time // the leader committed the stage fencing
	lied     time.Time // a switch that the record had no cause to doubt lied about it
	spared   string    // the last reason not to fence it that was counted
}

const (
	// pingInterval is how often a leader asks each host.
	pingInterval = patience / 6
	// noticeTime is how long a leader may take to notice that a host answers, or that it doesn't.
	noticeTime = 4 * pingInterval
	// viewTime is how old the members' views may be when a decision is proposed.
	viewTime = 4 * time.Second
	// returnTime is how long a host that answers may stay fenced. Silent switches can hold up its next step.
	returnTime = 90 * time.Second
)

func newWitness(ctx context.Context, m *member, node *cluster.Node) *witness {
	now := time.Now()
	w := &witness{
		Node: node, Switches: m.sim.world, sim: m.sim, member: m, began: now, leading: ctx,
		hosts: map[string]*hostPast{}, reached: map[string]time.Time{},
	}
	for i := range hostCount + 1 {
		p := &hostPast{silent: map[string]time.Time{}, excused: now, unfenced: now, unleased: now}
		for _, other := range m.sim.members {
			p.silent[other.id] = now
		}
		w.hosts[hostName(i)] = p
	}
	return w
}

// watch looks at the hosts every second until ctx ends.
func (w *witness) watch(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
			w.mu.Lock()
			w.look(w.State())
			w.mu.Unlock()
		}
	}
}

// isExpected reports whether a host has no reason to be silent.
func isExpected(st state.State, h *spec.Host) bool {
	recorded, ok := st.Hosts.Get(string(h.Address))
	return ok && recorded.Claimed && !recorded.Gone && st.ModeOf(h) != spec.ModeFenced && st.Roll.StageOf(h) == ""
}

// look brings the hosts' past up to date. The caller must hold w.mu.
func (w *witness) look(st state.State) {
	now, self, hosts := time.Now(), w.member.id, st.Whole().Hosts
	troubled, leased := 0, st.Whole().Fencing.Leases != ""
	for i := range hosts {
		h := &hosts[i]
		p, truth := w.hosts[h.Name], w.sim.world.HostTruth(h.Name)
		for id := range p.silent {
			if truth.SpeakerFor(id) == "" || now.Sub(truth.Since) <= time.Second {
				p.silent[id] = now
			}
		}
		if now.Sub(p.silent[self]) > noticeTime {
			p.heard = now
		}
		if truth.SpeakerFor(self) == hypervisor.SpeakerLibvirt || !isExpected(st, h) ||
			now.Sub(truth.Since) <= time.Second {
			p.excused = now
		}
		if st.FencingOf(h).Stage != state.HostFenced {
			p.unfenced = now
		}
		if now.Sub(p.unfenced) > returnTime && now.Sub(p.silent[self]) > returnTime {
			w.sim.stuckf("fencing: %s has answered %s for %s, and is still fenced", h.Name, self, returnTime)
			p.unfenced = now
		}
		if truth.SpeakerFor(self) != hypervisor.SpeakerLibvirt || st.FencingOf(h).Stage != state.HostUp {
			troubled++
		}
		leased = leased && truth.Renews && hasTrustedLease(st, h)
	}
	for i := range hosts {
		p := w.hosts[hosts[i].Name]
		if !leased || troubled > 1 {
			p.unleased = now
		}
		if now.Sub(p.excused) < patience {
			p.spared = ""
		} else if why := w.findReasonToSpare(st, &hosts[i]); why != "" && why != p.spared {
			p.spared = why
			w.sim.count("spared as " + why)
		}
	}
}

func hasTrustedLease(st state.State, h *spec.Host) bool {
	recorded, ok := st.Hosts.Get(string(h.Address))
	return ok && slices.ContainsFunc(recorded.FenceChecks, func(c state.FenceCheck) bool {
		return c.Lease != "" && c.Trusted
	})
}

// findReasonToSpare returns why it would be needless to fence a host now, or "".
func (w *witness) findReasonToSpare(st state.State, h *spec.Host) string {
	p, views, isHeard := w.hosts[h.Name], 1, false
	for id, at := range w.reached {
		isHeard = isHeard || time.Since(at) < viewTime && at.Sub(p.silent[id]) > viewTime
		if time.Since(at) < patience {
			views++
		}
	}
	switch {
	case !st.Whole().Fencing.Enabled:
		return "fencing is off"
	case !isExpected(st, h):
		return "it is out of service"
	case time.Since(p.silent[w.member.id]) > viewTime:
		return "its address answers"
	case isHeard:
		return "a member hears it"
	case time.Since(p.heard) < patience-2*pingInterval:
		return "it was just heard"
	case w.isStorm(st):
		return "most hosts are silent"
	case 2*views <= len(w.sim.members):
		return "most members have no view"
	case time.Since(w.began) < quietTime:
		return "the leader is new"
	case time.Since(p.unleased) > 2*sim.LeaseRenewal:
		return "it renews its lease"
	}
	return ""
}

// isStorm leaves out the hosts that a drain has emptied, if they are silent: they may have been switched off.
func (w *witness) isStorm(st state.State) bool {
	total, silent := 0, 0
	for i := range st.Whole().Hosts {
		h := &st.Whole().Hosts[i]
		if !isExpected(st, h) {
			continue
		}
		isSilent := time.Since(w.hosts[h.Name].excused) > noticeTime
		if isSilent && st.ModeOf(h) == spec.ModeDrain && len(st.Residents(h.Address)) == 0 {
			continue
		}
		if total++; isSilent {
			silent++
		}
	}
	return silent > 1 && 2*silent >= total
}

func (w *witness) AskMembers(ctx context.Context, question []byte) map[string][]byte {
	asked, answers := time.Now(), w.Node.AskMembers(ctx, question)
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, answer := range answers {
		if answer != nil && asked.After(w.reached[id]) {
			w.reached[id] = asked
		}
	}
	return answers
}

func (w *witness) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	results, err := w.ProposeAll(ctx, c)
	if err != nil {
		return state.Result{}, err
	}
	return results[0], nil
}

// ProposeAll judges a step of fencing when it is proposed, and an evacuation once the record has let it start.
func (w *witness) ProposeAll(ctx context.Context, commands ...state.Command) ([]state.Result, error) {
	before := w.State()
	for _, c := range commands {
		if c.SetFencing != nil && c.SetFencing.Evidence != "" {
			w.judgeStep(before, c.SetFencing)
		}
		if c.NoteReplicas != nil && len(c.NoteReplicas.Notes) > 0 {
			w.sim.stallInRound(ctx, w.member, c.NoteReplicas.Notes[0].UUID, beforeNote)
		}
	}
	results, err := w.Node.ProposeAll(ctx, commands...)
	w.sim.noteReplicaFiles(w.State())
	for i, result := range results {
		switch c := commands[i]; {
		case result.Refused != nil:
		case c.SetFencing != nil && c.SetFencing.Evidence != "":
			w.noteStep(ctx, c.SetFencing)
		case c.Step != nil:
			w.sim.stallIfReleased(w.leading, w.member, w.State(), c.Step)
		case c.NoteReplicas != nil && len(c.NoteReplicas.Notes) > 0:
			w.sim.stallInRound(ctx, w.member, c.NoteReplicas.Notes[0].UUID, afterNote)
		case c.Start != nil:
			if op, ok := before.Operations.Get(c.Start.Operation); ok && op.Kind.FromDead() && op.Started.IsZero() {
				w.judgeEvacuation(before, op)
			}
		}
	}
	return results, err
}

func (w *witness) judgeStep(st state.State, c *state.SetFencing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.look(st)
	s, h := w.sim, st.Desired.Index.Hosts[c.Host]
	if h == nil {
		return
	}
	p, truth := w.hosts[h.Name], s.world.HostTruth(h.Name)
	isDeceived := p.lied.After(p.intent) && time.Since(p.silent[w.member.id]) < 2*viewTime
	wasDead := truth.LastDead.Equal(time.Now()) || !p.intent.IsZero() && !truth.LastDead.Before(p.intent)
	switch {
	case c.Stage == state.HostFencing && c.By != byOperator:
		if why := w.findReasonToSpare(st, h); why != "" {
			s.failf("fencing: %s would switch %s off, although %s", w.member.id, h.Name, why)
		}
	case c.Stage != state.HostFenced:
	case wasDead && (!isDeceived || len(truth.Guests) == 0): // Guests in Ceph outlive the end of a lease.
		s.count("fenced by " + describeProof(st, h, c.Proof))
	case isDeceived:
		// Nothing could have shown this lie, and from here on only locks protect. TestLockStopsWhatALieBegins goes on
		// with that. Any other run makes the lie true, to keep its other checks.
		if s.count("deceived by a switch"); !s.keepsLies {
			s.log("%s has believed a lie about %s, which loses its power now", w.member.id, h.Name)
			s.world.SetCondition(h.Name, sim.Down)
		}
	default:
		s.failf("I1: %s calls %s fenced (%s), but it was never off, and runs %d guests",
			w.member.id, h.Name, c.Evidence, len(truth.Guests))
	}
}

func describeProof(st state.State, h *spec.Host, proof []string) string {
	for _, d := range st.FenceDevices(h) {
		switch {
		case !slices.Contains(proof, d.ID):
		case d.IsLease():
			return "a lease"
		case d.Level > 1:
			return "a second level"
		case len(proof) > 1:
			return "two outlets"
		default:
			return "a BMC"
		}
	}
	return "an operator's word"
}

func (w *witness) noteStep(ctx context.Context, c *state.SetFencing) {
	w.sim.count(string(c.Stage))
	if c.Stage == state.HostFencing {
		w.mu.Lock()
		w.hosts[c.Host.Short()].intent = time.Now()
		w.mu.Unlock()
	}
	if c.By != byOperator {
		w.sim.stallIfTrapped(ctx, w.member, c.Host.Short(), string(c.Stage))
	}
}

// judgeEvacuation checks that a guest that is taken from a fenced host is dead there, and loses no more than it allows.
func (w *witness) judgeEvacuation(st state.State, op *state.Operation) {
	s, host := w.sim, op.From.Short()
	in, ok := st.Instances.Get(string(op.Instance))
	if !ok || st.HostFencing(op.From).Stage != state.HostFenced {
		return
	}
	// A guest in Ceph outlives its host's lease. The world sees to it that it is blocklisted before its next start.
	mayRun := s.keepsLies || !st.IsPoweredOff(op.From) && slices.ContainsFunc(in.Disks, state.Disk.IsInCeph)
	if slices.Contains(s.world.HostTruth(host).Guests, in.UUID) && !mayRun {
		s.failf("I1: %s is evacuated from %s, where it runs", in.Address, host)
	}
	want := st.Desired.Index.Instances[in.Address]
	if !isAutomatic(op) || want == nil {
		return
	}
	s.count("automatic " + string(op.Kind))
	switch {
	case op.Kind == state.RebuildElsewhere && in.IsVolumeBacked() &&
		!slices.ContainsFunc(in.BackedUpDisks(), func(d state.NamedDisk) bool { return in.Travels(d.Disk) }):
		// It loses only its config drive.
	case op.Kind == state.RebuildElsewhere && want.OnHostLoss != spec.LossRebuild,
		op.Kind == state.RestoreElsewhere && want.OnHostLoss != spec.LossRestore:
		s.failf("I2: %s has on_host_loss = %q, and gets a %s", in.Address, want.OnHostLoss, op.Kind)
	case op.IsFailover():
		s.judgeFailover(st, op, in, want)
	case op.Kind == state.RestoreElsewhere:
		if b, ok := st.Backups.Get(op.Backup.IDs[0]); ok {
			s.judgeAge(in, want, b.At)
			if c, _ := st.StartableReplica(in); c != nil && c.At.After(b.At) {
				s.failf("I2: %s is restored from backup %s, but its replica is newer", in.Address, b.ID)
			}
		}
		if b := newestWholeBackup(st, op, in); b != nil && b.ID != op.Backup.IDs[0] {
			s.failf("I2: %s is restored from backup %s, but %s is newer", in.Address, op.Backup.IDs[0], b.ID)
		}
	}
}

// newestWholeBackup returns the newest backup with all local disks of a guest, if that is undamaged and an operation's
// plan could know it. Otherwise it returns nil.
func newestWholeBackup(st state.State, op *state.Operation, in *state.Instance) *state.Backup {
	all := slices.DeleteFunc(slices.Clone(st.BackupsOf(in.UUID)), func(b *state.Backup) bool {
		return lacksLocalVolume(b, in)
	})
	if len(all) > 0 && all[0].Damage == "" && all[0].Checked.Before(op.Approved) {
		return all[0]
	}
	return nil
}

// lacksLocalVolume reports whether a backup was made while one of the guest's local volumes was not attached.
func lacksLocalVolume(b *state.Backup, in *state.Instance) bool {
	return slices.ContainsFunc(in.AttachedVolumes(), func(d state.Disk) bool {
		return in.Travels(d) &&
			!slices.ContainsFunc(b.Disks, func(saved state.BackupDisk) bool { return saved.Volume == d.Volume.UUID })
	})
}

// isAutomatic reports whether an operation belongs to an evacuation that nobody asked for.
func isAutomatic(op *state.Operation) bool { return strings.HasPrefix(op.Request, "evacuate-") }

// SetSwitch waits while the member is paused. On resuming it knows the time, but not yet that it was deposed.
func (w *witness) SetSwitch(ctx context.Context, sw hypervisor.Switch, on bool) error {
	deadline, hasDeadline := ctx.Deadline()
	_, err := pass(ctx, w.member.gate, "SetSwitch", func(ctx context.Context) (struct{}, error) {
		if hasDeadline && !time.Now().Before(deadline) {
			return struct{}{}, context.DeadlineExceeded
		}
		if !on && ctx.Err() == nil {
			w.judgeSwitchingOff(sw)
		}
		return struct{}{}, w.Switches.SetSwitch(ctx, sw, on)
	})
	if !on {
		w.sim.stallIfTrapped(ctx, w.member, sw.Host.Name, atSwitch)
	}
	return err
}

func (w *witness) judgeSwitchingOff(sw hypervisor.Switch) {
	s, host, newest := w.sim, sw.Host.Name, w.State()
	for _, m := range s.members {
		if node := m.lastNode.Load(); node != nil && node.State().Index > newest.Index {
			newest = node.State()
		}
	}
	if !newest.HostFencing(hostAddress(host)).Switched {
		s.failf("fencing: %s switches %s off, which the record doesn't expect", w.member.id, host)
	}
	if f := s.world.SwitchFault(host, sw.Options["plug"]); f != sim.SwitchWorks {
		s.count("off to a switch: " + string(f))
	}
}

func (w *witness) ReadSwitch(ctx context.Context, sw hypervisor.Switch) (bool, error) {
	on, err := w.Switches.ReadSwitch(ctx, sw)
	st, host, plug := w.State(), sw.Host.Name, sw.Options["plug"]
	if err != nil || w.sim.world.SwitchFault(host, plug) != sim.SwitchLies {
		return on, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range st.FenceDevices(st.Desired.Index.Hosts[hostAddress(host)]) {
		if !d.IsLease() && string(d.Options["plug"].Sealed) == plug && (d.Trusted || d.Since.IsZero()) {
			w.hosts[host].lied = time.Now()
		}
	}
	return on, err
}
