package state

import (
	"slices"

	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Level is the highest feature level that this binary supports. Every change to Apply's behaviour is gated by
// State.Level, which a command raises once all members support it. A proposer must not use a feature above the level in
// force, because older members would halt.
const Level uint32 = 15

// The levels.
const (
	// LevelMain is the main job: revisions, operations, instances.
	LevelMain uint32 = 1
	// LevelServed adds server features: tokens, pending plans, settings, idempotent requests, revoked certificates, and
	// the author and origin of events. It also adds Operation.Unit, Host.Unread and the table of cached images.
	LevelServed uint32 = 2
	// LevelEpochs adds State.Epoch (see BeginEpoch) and Host.Gone.
	LevelEpochs uint32 = 3
	// LevelLifecycle adds Nova's instance actions beyond power and migration, such as reboot, resize and shelve.
	// LevelOf determines whether a spec or operations need it.
	LevelLifecycle uint32 = 4
	// LevelContent adds features that preserve disks through ordinary edits: images identified by content, disks
	// restored from the trash, and EmptyTrash. It also adds token use, sessions and the lifetime of new tokens.
	LevelContent uint32 = 5
	// LevelStacks adds tenant stacks with revisions of their own, shared blocks, quotas, and credentials of a tenant.
	LevelStacks uint32 = 6
	// LevelClients adds what OpenStack and EC2 clients need: stacks that the API owns, and access keys. It also adds
	// filters, weighers and external schedulers that a spec defines.
	LevelClients uint32 = 7
	// LevelAdoption adds adopted guests and the features that they need: CD-ROMs, changes of NICs, disks that move
	// between pools, and backups that are kept elsewhere.
	LevelAdoption uint32 = 8
	// LevelIdentity adds identities that distinguish files, disks or backups of the same name, and the operations that
	// rely on them.
	LevelIdentity uint32 = 9
	// LevelMaintenance adds rolls, the scheduler's decisions, and its settings for room, survival and balance.
	LevelMaintenance uint32 = 10
	// LevelTeams adds tenant isolation: storage limits, the fleet's consent, and stricter and richer filters. It also
	// adds logins through OpenID Connect, fencing, Ceph and LVM pools, boot volumes, TPMs and dedicated hardware.
	LevelTeams uint32 = 11
	// LevelRealSize adds what large and long-lived guests need: moves within a pool that is over-promised, settings for
	// slow work, and a record of what each guest got at its first boot. It also adds the ways out of mishaps: resolve,
	// cancel, lost hosts and pools, and the shutdown of a site. Rollouts wait until guests are ready.
	LevelRealSize uint32 = 12
	// LevelDrift adds what it takes to follow changes by hand: the action PutBack, and the autostart of guests that
	// novaplan built. It also adds the names and sources of variables, an operation that takes the address which an
	// earlier one frees, a migration that begins with a shrunk guest, and backups that follow a shelved guest's rename.
	// For servers that are left alone it adds ConfigBlocks, recorded stops, the hold of restored stacks, and the sealed
	// password of an instance. Routine events get their own parts of the history. Local disks get replicas.
	LevelDrift uint32 = 13
	// LevelFailover adds what a guest needs to fail over unattended: the disks of a dead host are held until somebody
	// decides, replicas are compared with their disks and kept when in doubt, and shared pools have an identity.
	// It also adds stops that bind a tenant and outlast the trash, and the boots of hosts. Blocks get
	// autostart and devices, running guests get keys, and config drives follow the edits of networks.
	LevelFailover uint32 = 14
	// LevelDefaults adds what safe defaults need: the authority that certifies hosts, shutdowns that never cut the
	// power unasked, and the settings by which a spec accepts a risk.
	LevelDefaults uint32 = 15
)

// LevelOf returns the level that a record needs to accept a spec and operations. Proposers must check it first, because
// an older member would halt or misinterpret them.
func LevelOf(s *spec.Spec, ops []Operation) uint32 {
	level := levelOfFeatures(s, ops)
	if s.AcceptsRisks() {
		level = LevelDefaults
	}
	for i := range s.Instances {
		level = max(level, attribute.Level(&s.Instances[i]))
		if s.Instances[i].ConfigDrive.Type == spec.Ignition || s.Instances[i].Update.Reverts() {
			level = max(level, LevelRealSize)
		}
		if !s.Instances[i].AdminPass.IsZero() || s.Instances[i].KeepsForeignHardware() {
			level = max(level, LevelDrift)
		}
		if r := s.Instances[i].Replica; r != nil && (r.Quiesce || r.CompareInterval != 0) {
			level = max(level, LevelFailover)
		}
		if s.Instances[i].HasDeviceOptions() {
			level = max(level, LevelDefaults)
		}
		if s.Instances[i].MovesDespite() != nil {
			level = max(level, LevelFailover)
		}
		if len(s.Instances[i].Attach) > maxOlderVolumes {
			level = max(level, LevelRealSize)
		}
		if slices.ContainsFunc(s.Instances[i].Attach, func(a spec.Attach) bool { return a.Boot || a.ReadOnly }) {
			level = max(level, LevelTeams)
		}
	}
	for in := range s.BackupSubjects {
		if in.Backup.VerifyBudget != 0 {
			level = max(level, LevelDrift)
		}
	}
	if slices.ContainsFunc(s.Buckets, func(b spec.Bucket) bool { return b.TrustChecksums || b.Addressing != "" }) {
		level = max(level, LevelDrift)
	}
	for i := range s.Volumes {
		if s.Volumes[i].DescribesFile() {
			level = max(level, LevelDrift)
		}
	}
	for i := range ops {
		level = max(level, ops[i].Variant().Level)
		if ops[i].CutsPower || ops[i].WasOn || ops[i].WhileOff {
			level = max(level, LevelDefaults)
		}
		if len(ops[i].Buses) > 0 {
			level = max(level, LevelDrift)
		}
		if ops[i].Backup.needsLevelFailover() || ops[i].Compares || ops[i].Doubt != "" || ops[i].Named ||
			ops[i].Snapshot.IsForDownload() {
			level = max(level, LevelFailover)
		}
		if ops[i].Recovery != nil {
			level = max(level, LevelRealSize)
		}
		if ops[i].KeepsSource || ops[i].Reverts || ops[i].FromReplica ||
			!ops[i].Build.TPM().IsZero() || !ops[i].Setup.OrNone().Security.TPM.IsZero() {
			level = max(level, LevelTeams)
		}
	}
	return level
}

// levelOfFeatures is LevelOf for the features that the tables of attributes and actions don't cover.
func levelOfFeatures(s *spec.Spec, ops []Operation) uint32 {
	isISO := func(i spec.Image) bool { return i.Format == spec.FormatISO }
	isPrecached := func(i spec.Image) bool { return i.Precache != nil }
	limitsCache := func(p spec.Pool) bool { return p.ImageRetention != 0 || p.ImageCacheLimit != 0 }
	switch {
	case slices.ContainsFunc(s.Pools, func(p spec.Pool) bool { return p.Generation != 0 }):
		return LevelFailover
	case backsUpVolumes(s, ops), s.Migration.ProgressTimeout != 0, s.UsesOffsite(), s.HasBackupPolicy(),
		len(s.CPUChoices()) > 0, s.HasRoutingGuests(), s.UsesReadiness(), s.SucceedsNova(), s.HasTransfers(),
		s.UsesDHCP(spec.DHCPDnsmasq, spec.DHCPLibvirt):
		return LevelRealSize
	case s.HasLinkSettings(), s.HasRichFilters(), s.UsesFencing(), slices.ContainsFunc(s.Quotas, hasTerms),
		slices.ContainsFunc(s.Pools, func(p spec.Pool) bool { return p.Cache != "" || !p.Traits().Files }):
		return LevelTeams
	case slices.ContainsFunc(s.Flavors, func(f spec.Flavor) bool { return f.HasSetupOrTraits() }), s.UsesTraits():
		return LevelTeams
	case assignsHardware(s, ops), s.HasSegments(), copiesVolumes(s):
		return LevelTeams
	case s.Scheduler.HasMaintenance():
		return LevelMaintenance
	case shiftsSnapshots(s), s.ImportsAppliances(), restoresWithIdentity(ops):
		return LevelIdentity
	case s.HasRichNetworks(), usesBackupStores(s, ops), len(s.Checks) > 0, s.UsesModules(), s.HasImportedImages(),
		slices.ContainsFunc(s.Images, isISO):
		return LevelAdoption
	case s.Scheduler.HasOwn():
		return LevelClients
	case stack.UsesStacks(s):
		return LevelStacks
	case hasShifts(s), s.HasLogins(), s.HasRoutes():
		return LevelContent
	case len(s.Snapshots) > 0, len(s.Volumes) > 0, len(s.SecurityGroups) > 0, s.Migration.Hard(),
		slices.ContainsFunc(s.Pools, limitsCache), slices.ContainsFunc(s.Images, isPrecached):
		return LevelLifecycle
	}
	return LevelMain
}

// requireServed refuses a command if the record is below LevelServed.
func (t *transition) requireServed() *Refusal { return t.requireLevel(LevelServed) }

// requireLevel refuses a command if the record is below level.
func (t *transition) requireLevel(level uint32) *Refusal {
	if t.Level < level {
		return refuse(NotReady,
			"the record is at level %d: every member must be of a version that knows level %d first", t.Level, level)
	}
	return nil
}
