package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Level is the highest feature level that this binary supports. Every change to Apply's behaviour is gated by
// State.Level, which a command raises once all members support it.
const Level = levelDefaults

// Floor is the level of the previous release. Only this package works on a record below it; see DESIGN.md.
const Floor = levelFailover

// The levels. A release has written each of 4, 8, 11, 12, 13 and 14, and only Apply can read those logs.
const (
	// levelContent adds features that preserve disks through ordinary edits: images identified by content, disks
	// restored from the trash, and EmptyTrash. It also adds token use, sessions and the lifetime of new tokens.
	levelContent uint32 = 5
	// levelStacks adds tenant stacks with revisions of their own, shared blocks, quotas, and credentials of a tenant.
	levelStacks uint32 = 6
	// levelClients adds what OpenStack and EC2 clients need: stacks that the API owns, and access keys. It also adds
	// filters, weighers and external schedulers that a spec defines.
	levelClients uint32 = 7
	// levelAdoption adds adopted guests and the features that they need: CD-ROMs, changes of NICs, disks that move
	// between pools, and backups that are kept elsewhere.
	levelAdoption uint32 = 8
	// levelIdentity adds identities that distinguish files, disks or backups of the same name, and the operations that
	// rely on them.
	levelIdentity uint32 = 9
	// levelMaintenance adds rolls, the scheduler's decisions, and its settings for room, survival and balance.
	levelMaintenance uint32 = 10
	// levelTeams adds tenant isolation: storage limits, the fleet's consent, and stricter and richer filters. It also
	// adds logins through OpenID Connect, fencing, Ceph and LVM pools, boot volumes, TPMs and dedicated hardware.
	levelTeams uint32 = 11
	// levelRealSize adds what large and long-lived guests need: moves within a pool that is over-promised, settings for
	// slow work, and a record of what each guest got at its first boot. It also adds the ways out of mishaps: resolve,
	// cancel, lost hosts and pools, and the shutdown of a site. Rollouts wait until guests are ready.
	levelRealSize uint32 = 12
	// levelDrift adds what it takes to follow changes by hand: the action PutBack, and the autostart of guests that
	// novaplan built. It also adds the names and sources of variables, an operation that takes the address which an
	// earlier one frees, a migration that begins with a shrunk guest, and backups that follow a shelved guest's rename.
	// For servers that are left alone it adds ConfigBlocks, recorded stops, the hold of restored stacks, and the sealed
	// password of an instance. Routine events get their own parts of the history. Local disks get replicas.
	levelDrift uint32 = 13
	// levelFailover adds what a guest needs to fail over unattended: the disks of a dead host are held until somebody
	// decides, replicas are compared with their disks and kept when in doubt, and shared pools have an identity.
	// It also adds stops that bind a tenant and outlast the trash, and the boots of hosts. Blocks get
	// autostart and devices, running guests get keys, and config drives follow the edits of networks.
	levelFailover uint32 = 14
	// levelDefaults adds what safe defaults need: the authority that certifies hosts, shutdowns that never cut the
	// power unasked, and the settings by which a spec accepts a risk. It also adds the action Barrier.
	levelDefaults uint32 = 15
)

// LevelError means that not every member supports a request yet. An older member would halt on it, or misread it.
type LevelError struct{ Has, Needs uint32 }

func (e *LevelError) Error() string {
	return fmt.Sprintf("not every server is new enough for this: the record is at level %d, and this needs level %d",
		e.Has, e.Needs)
}

// needLevel returns a LevelError if the record is below a level. An empty record will begin at the highest.
func (st State) needLevel(level uint32) error {
	if st.isBelow(level) {
		return &LevelError{Has: st.Level, Needs: level}
	}
	return nil
}

func (st State) isBelow(level uint32) bool { return st.Level != 0 && st.Level < level }

// TakesSparseDigests reports whether all members can verify a file by a digest with spec.SparseMark.
func (st State) TakesSparseDigests() bool { return !st.isBelow(levelDefaults) }

// CheckFloor returns a LevelError if the record is below the Floor.
func (st State) CheckFloor() error { return st.needLevel(Floor) }

// CheckCommand returns a LevelError if a command must not be proposed before the level has risen.
func (st State) CheckCommand(c *Command) error {
	switch {
	case c.RaiseLevel != nil:
		return nil
	case c.NoteCheckedBoot != nil:
		return st.needLevel(levelDefaults)
	}
	return st.CheckFloor()
}

// CheckLevel returns a LevelError if a spec or an operation must not be proposed before the level has risen.
func (st State) CheckLevel(s *spec.Spec, ops []Operation) error {
	level := Floor
	if s.AcceptsRisks() || slices.ContainsFunc(s.Instances, func(in spec.Instance) bool { return in.HasDeviceOptions() }) {
		level = levelDefaults
	}
	if slices.ContainsFunc(s.Images, func(i spec.Image) bool { return spec.IsSparseDigest(i.Content()) }) ||
		slices.ContainsFunc(s.Volumes, func(v spec.Volume) bool { return spec.IsSparseDigest(v.Digest) }) {
		level = levelDefaults
	}
	if slices.ContainsFunc(s.Instances, func(in spec.Instance) bool { return in.Backup.ChoosesDisks() }) ||
		slices.ContainsFunc(s.Instances, func(in spec.Instance) bool { return in.IsDisconnected() }) ||
		slices.ContainsFunc(s.Volumes, func(v spec.Volume) bool { return v.NotInBackups || v.NotInReplicas }) ||
		slices.ContainsFunc(s.Volumes, func(v spec.Volume) bool { return !v.IOTune.IsZero() }) {
		level = levelDefaults
	}
	for i := range ops {
		op := &ops[i]
		level = max(level, op.Variant().level)
		if op.CutsPower || op.WasOn || op.WhileOff || op.Resumes || op.resizesEvacuee() || op.fills() ||
			op.Snapshot != nil && op.Snapshot.Only+op.Snapshot.Overlaid != "" ||
			op.Build != nil && (st.hasParts(s, op.Build.Image) || st.hasParts(s, op.Build.Rescue)) {
			level = max(level, levelDefaults)
		}
	}
	return st.needLevel(level)
}

// hasParts reports whether an image is a snapshot of more than a root disk, or will be one by its block in s.
func (st State) hasParts(s *spec.Spec, image spec.Address) bool {
	if taken, ok := st.Snapshots.Get(string(image)); ok {
		return !taken.IsImage()
	}
	return slices.ContainsFunc(s.Snapshots, func(b spec.Snapshot) bool { return b.Address == image && !b.IsImage() })
}

// Storable returns a spec without the marks that a record of a level can't keep. They aren't settings: files that
// the previous release has applied get them too.
func Storable(s *spec.Spec, level uint32) *spec.Spec {
	if (State{Level: level}).isBelow(levelDefaults) {
		return s.WithoutWrittenDefaults()
	}
	return s
}

// Raised returns the record as its next writer will have it, at the highest level. Its index and its history stay, so
// the result is only for reading.
func (st State) Raised() State {
	if !st.isBelow(Level) {
		return st
	}
	t := transition{State: st, entry: Entry{Index: st.Index, Term: st.Term, At: st.Time}}
	t.setLevel(Level)
	return t.indexedLike(&st)
}

func (t *transition) raiseLevel(c *RaiseLevel) *Refusal {
	if c.Level <= t.Level {
		return refuse(Invalid, "the record is at level %d, %d is not above it", t.Level, c.Level)
	}
	t.setLevel(c.Level)
	t.addEvent(Event{Kind: "record", Message: fmt.Sprintf("level %d", c.Level)})
	return nil
}

// setLevel migrates the record to a higher level.
func (t *transition) setLevel(level uint32) {
	t.initTokenTracking(level)
	t.initHistoryParts(level)
	t.holdEarlierLosses(level)
	t.clampEarlierJumps(level)
	t.Level = level
}

// requireLevel refuses a command if the record is below level.
func (t *transition) requireLevel(level uint32) *Refusal {
	if t.Level < level {
		return refuse(NotReady,
			"the record is at level %d: every member must be of a version that knows level %d first", t.Level, level)
	}
	return nil
}
