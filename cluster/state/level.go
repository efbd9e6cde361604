package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Level is the highest behaviour of Apply that this binary knows. Every change of what Apply does is
// gated by State.Level, which a command raises once all members support it. A proposer must not propose
// what the level in force doesn't have: a member of an older version would halt.
const Level uint32 = 5

// The levels.
const (
	// LevelMain is the main job: revisions, operations, instances.
	LevelMain uint32 = 1
	// LevelServed adds what a server needs: tokens, plans that wait for approval, settings, requests that
	// are answered again, revoked certificates, and who did what from where in the history. And Operation.Unit:
	// affinity groups that move as a whole; what nobody has read since a takeover or a restore; and which cached images
	// are ours.
	LevelServed uint32 = 2
	// LevelEpochs adds which epochs took up work; see TakeUp. And hosts that are said to be gone are remembered as
	// such.
	LevelEpochs uint32 = 3
	// LevelLifecycle adds what is done to an instance after it was created, beyond its power and its host: reboots and
	// what else Nova has a word for. LevelOf says of a spec and of operations whether they need it.
	LevelLifecycle uint32 = 4
	// LevelContent adds what keeps disks through ordinary edits: images known by their content, disks that come back
	// from the trash, and purges that somebody asked for. It also records when tokens are used, and how long new ones
	// last.
	LevelContent uint32 = 5
)

// LevelOf is the level that a record must have to take these in. A member of an older version would halt, or take
// them for something else, so whoever proposes them asks first.
func LevelOf(s *spec.Spec, ops []Operation) uint32 {
	for i := range ops {
		if ops[i].Kind == Rebuilt {
			return LevelContent
		}
	}
	if shifts(s) || s.HasLogins() {
		return LevelContent
	}
	// without them nothing can be attached
	if len(s.Snapshots) > 0 || len(s.Volumes) > 0 || len(s.SecurityGroups) > 0 || s.Migration.Hard() {
		return LevelLifecycle
	}
	for i := range s.Pools {
		if s.Pools[i].ImageRetention != 0 || s.Pools[i].ImageCacheLimit != 0 {
			return LevelLifecycle
		}
	}
	for i := range s.Images {
		if s.Images[i].Precache != nil {
			return LevelLifecycle
		}
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		if in.OnHostLoss != "" || in.OnPoweroff != "" || in.OnCrash != "" || in.OnIOError != "" ||
			in.RescueImage != "" || in.Backup != nil || in.Resize != nil ||
			in.ConfigDrive != (spec.ConfigDrive{}) ||
			in.State == spec.Rescued || in.State == spec.Shelved || slices.ContainsFunc(in.NICs, spec.NIC.Guarded) {
			return LevelLifecycle
		}
	}
	for i := range ops {
		if lifecycle[ops[i].Action] || ops[i].Kind.FromDead() || ops[i].Kind.Returns() {
			return LevelLifecycle
		}
	}
	return LevelMain
}

// lifecycle are the actions of LevelLifecycle.
var lifecycle = map[Action]bool{
	Reboot: true, Resize: true, Rebuild: true, Rescue: true, Unrescue: true, TakeSnapshot: true, CreateVolume: true,
	DeleteVolume: true, GrowVolume: true, Attach: true, Detach: true,
	Shelve: true, Confirm: true, Revert: true, CacheImage: true,
}

// served refuses what only LevelServed has.
func (t *transition) served() *Refusal { return t.needs(LevelServed) }

// needs refuses what a record has from a level on.
func (t *transition) needs(level uint32) *Refusal {
	if t.Level < level {
		return refuse(NotReady,
			"the record is at level %d: every member must be of a version that knows level %d first", t.Level, level)
	}
	return nil
}
