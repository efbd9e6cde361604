package attention

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Kind is what an item is about. The record stores the kinds of those that were notified.
type Kind string

// The kinds.
const (
	NoLeader         Kind = "no_leader"
	Site             Kind = "site"
	Restored         Kind = "restored"
	CutOff           Kind = "cut_off"
	Fencing          Kind = "fencing"
	HostSilent       Kind = "host_silent"
	Evacuation       Kind = "evacuation"
	PoolFull         Kind = "pool_full"
	StorageMissing   Kind = "storage_missing"
	DiskLost         Kind = "disk_lost"
	GuestDown        Kind = "guest_down"
	StopBroken       Kind = "stop_broken"
	Unplugged        Kind = "unplugged"
	NotReady         Kind = "not_ready"
	RolloutHalted    Kind = "rollout_halted"
	RollInterrupted  Kind = "roll_interrupted"
	Frozen           Kind = "frozen"
	Stalled          Kind = "stalled"
	FenceDevice      Kind = "fence_device"
	PoolFilling      Kind = "pool_filling"
	CopyHeld         Kind = "copy_held"
	CannotStart      Kind = "cannot_start"
	BackupFailing    Kind = "backup_failing"
	BackupOverdue    Kind = "backup_overdue"
	BackupDamaged    Kind = "backup_damaged"
	BackupUnreadable Kind = "backup_unreadable"
	BackupUncopied   Kind = "backup_uncopied"
	ReplicaBehind    Kind = "replica_behind"
	Failover         Kind = "failover"
	NPlusOne         Kind = "n_plus_one"
	MemberUnhealthy  Kind = "member_unhealthy"
	MemberUnfit      Kind = "member_unfit"
	TooFewServers    Kind = "too_few_servers"
	Certificate      Kind = "certificate"
	ReceiverFailing  Kind = "receiver_failing"
	ServerDisk       Kind = "server_disk"
	Clock            Kind = "clock"
	MemberOutdated   Kind = "member_outdated"
	Setting          Kind = "setting"
	Credential       Kind = "credential"
	TaskFailing      Kind = "task_failing"
	Repository       Kind = "repository"
	Overridden       Kind = "overridden"
	SpecRefused      Kind = "spec_refused"
	Unreached        Kind = "unreached"
	Drift            Kind = "drift"
	PlanWaiting      Kind = "plan_waiting"
)

// How long items must last before they are notified.
const (
	briefDelay = 30 * time.Second
	shortDelay = time.Minute
	longDelay  = 5 * time.Minute // for those that maintenance causes in passing
)

// CriticalDelay is the longest that a critical item must last before it is notified, whatever its kind's delay. An item
// that needs a longer confirmation is a warning until then.
const CriticalDelay = 15 * time.Second

const critical, warning, info = wire.SeverityCritical, wire.SeverityWarning, wire.SeverityInfo

type traits struct {
	kind     Kind
	severity string
	delay    time.Duration
	ended    string // says no more than follows from an item's absence
}

// kinds has the gravest first, and causes before their effects. It is the one table of severities: doctor asks
// FailsDoctor, and a test holds the alert rules to it.
var kinds = []traits{
	{NoLeader, critical, CriticalDelay, "it knows a leader again"},
	{Site, warning, 0, "the site is no longer shut down"},
	{Restored, warning, shortDelay, "it is no longer held after the restore"},
	{Fencing, warning, 0, "it is up again"},
	{HostSilent, critical, shortDelay, "it answers again"},
	{Evacuation, critical, CriticalDelay, "no guest waits to be evacuated any more"},
	{CutOff, critical, CriticalDelay, "repairs go on"},
	{PoolFull, critical, 0, "the pool is no longer full"},
	{StorageMissing, critical, briefDelay, "the pool is usable again, or was removed"},
	{DiskLost, critical, CriticalDelay, "no disk is missing any more"},
	{GuestDown, critical, briefDelay, "it runs again, or no longer should"},
	{Frozen, critical, CriticalDelay, "no longer frozen"},
	{StopBroken, critical, 0, "it is off again, or its stop has ended"},
	{Unplugged, critical, CriticalDelay, "it is plugged in again, or no longer runs"},
	{NotReady, critical, 0, "it is ready, or no longer has to be"},
	{RolloutHalted, warning, 0, "the rollout is no longer halted"},
	{RollInterrupted, warning, shortDelay, "the roll goes on, or has ended"},
	{Unreached, warning, shortDelay, "it is as the spec says, or the spec has changed"},
	{Stalled, warning, shortDelay, "the operation goes on, or has ended"},
	{FenceDevice, warning, 0, "passes its check, or was removed"},
	{PoolFilling, warning, shortDelay, "the pool has room again"},
	{CopyHeld, warning, shortDelay, "the trash no longer holds it"},
	{CannotStart, warning, longDelay, "nothing is known to keep it from starting again"},
	{BackupFailing, warning, longDelay, "nothing is known to keep it from being backed up"},
	{BackupOverdue, warning, shortDelay, "no backup is overdue any more"},
	{BackupDamaged, warning, shortDelay, "none of its backups is known to be damaged"},
	{BackupUnreadable, warning, shortDelay, "none of its backups is known to be unreadable"},
	{BackupUncopied, warning, longDelay, "its off-site copy is no longer behind"},
	{ReplicaBehind, warning, longDelay, "no replica is behind for this cause any more"},
	{Failover, warning, longDelay, "nothing is known to hinder a failover"},
	{NPlusOne, warning, longDelay, "N+1 holds again"},
	{ServerDisk, warning, shortDelay, "the disk has room again, or is no longer used"},
	{ReceiverFailing, warning, shortDelay, "it accepts messages again, or was removed"},
	{Clock, warning, shortDelay, "its clock agrees with the others again, or it was removed"},
	{MemberUnhealthy, warning, longDelay, "it is healthy again, or was removed"},
	{TooFewServers, warning, longDelay, "it has as many servers as it needs"},
	{MemberUnfit, warning, longDelay, "it no longer falls short in this, or was removed"},
	{Certificate, warning, 0, "its certificate was renewed, or it was removed"},
	{Credential, warning, shortDelay, "none that is in use is known to end soon"},
	{MemberOutdated, warning, shortDelay, "no server is known to run an earlier release any more"},
	{Setting, warning, longDelay, "its configuration no longer has this fault, or it was removed"},
	{TaskFailing, warning, shortDelay, "the task works again, or no longer runs there"},
	{Repository, warning, shortDelay, "its branch is followed again, or no longer should be"},
	{Overridden, warning, shortDelay, "no apply from elsewhere is known to override its source any more"},
	{SpecRefused, warning, longDelay, "it is no longer refused"},
	{Drift, warning, longDelay, "the difference is gone"},
	{PlanWaiting, warning, shortDelay, "no plan waits any more"},
}

// Kinds returns all kinds, the gravest first.
func Kinds() []Kind {
	all := make([]Kind, len(kinds))
	for i := range kinds {
		all[i] = kinds[i].kind
	}
	return all
}

// included has the kinds that a release has split off an earlier one, or has added beside it. A receiver that names
// the earlier kind gets them too, so that its block needs no edit at an upgrade. Add each new kind here.
var included = map[Kind][]Kind{
	Site:            {Restored},
	Stalled:         {RollInterrupted},
	BackupFailing:   {BackupDamaged, BackupUnreadable, BackupUncopied},
	Failover:        {CannotStart, ReplicaBehind},
	MemberUnhealthy: {MemberUnfit, TooFewServers, TaskFailing, ServerDisk, Clock, MemberOutdated, Setting},
	Certificate:     {Credential},
	Drift:           {Unreached, StopBroken, Unplugged},
}

// WithIncluded returns the kinds that a receiver gets if it names some.
func WithIncluded(named []Kind) []Kind {
	all := slices.Clone(named)
	for _, k := range named {
		for _, more := range included[k] {
			if !slices.Contains(all, more) {
				all = append(all, more)
			}
		}
	}
	return all
}

// Severities returns all severities, the gravest first.
func Severities() []string { return []string{critical, warning, info} }

// SeverityOf returns the severity of a kind. An item has another if it is milder or graver than is usual for its kind.
func SeverityOf(kind Kind) string { return traitsOf(kind).severity }

// DelayOf returns how long an item of a kind usually lasts before it is notified.
func DelayOf(kind Kind) time.Duration { return traitsOf(kind).delay }

// CanBeCritical reports whether a server lists some items of a kind as critical.
func CanBeCritical(kind Kind) bool { return SeverityOf(kind) == critical || kind == ServerDisk }

// IsAboutServers reports whether a kind is about something that running servers need.
func (k Kind) IsAboutServers() bool {
	return slices.Contains([]Kind{
		ServerDisk, ReceiverFailing, Clock, TooFewServers, MemberUnfit, Certificate, Credential, MemberOutdated, Setting,
	}, k)
}

// FailsDoctor reports whether doctor fails for a kind, instead of warning. Besides the critical kinds, those are the
// protections that are set up and don't work: they wake nobody, but scripts rely on doctor to prove them.
func FailsDoctor(kind Kind) bool {
	return SeverityOf(kind) == critical || kind == FenceDevice || kind == BackupFailing
}

func traitsOf(kind Kind) traits {
	for _, t := range kinds {
		if t.kind == kind {
			return t
		}
	}
	return traits{ended: string(kind) + " has ended"} // A newer member has notified it.
}

// DescribeEnd returns the text for an item that is no longer listed.
func DescribeEnd(st state.State, k Key) string {
	text := traitsOf(k.Kind).ended
	switch {
	case k.Kind == HostSilent && (st.Desired == nil || st.Desired.Index.Hosts[spec.Address(k.Subject)] == nil):
		return "it has left the spec"
	case k.Kind == Site && k.Detail != "":
		return "no host is given time to boot any more"
	case k.Kind == Certificate && k.Subject == "fleet":
		return "its certificate authority was replaced"
	case k.Kind == Clock && k.Subject == "fleet":
		return "no clock has jumped for a day"
	case k.Kind == FenceDevice:
		return k.Detail + " " + text
	case k.Detail != "" && k.Kind != Certificate:
		return text + " (" + k.Detail + ")"
	}
	return text
}
