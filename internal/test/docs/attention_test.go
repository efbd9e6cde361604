package docs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/attention"
)

// subjectsOfKinds completes "an item of this kind is about".
var subjectsOfKinds = map[attention.Kind]string{
	attention.NoLeader:         "servers that have no leader",
	attention.Site:             "a site that is shut down, or whose start is unfinished",
	attention.Restored:         "a stack that is [held after a restore](../servers/archives.md#held-stacks)",
	attention.Fencing:          "a host that is suspect, fenced or returning",
	attention.HostSilent:       "a host that hasn't answered for its `patience`, unless it was emptied for service",
	attention.Evacuation:       "guests that are still on a fenced host",
	attention.CutOff:           "a leader or watcher that reaches too few hosts to repair anything",
	attention.PoolFull:         "a pool with at most 1% and 256 MiB free, or one that has paused a guest",
	attention.StorageMissing:   "a pool that a host hasn't mounted or can't use",
	attention.DiskLost:         "a guest whose disk is gone",
	attention.GuestDown:        "a guest that should run, but is off, crashed, paused or missing",
	attention.Frozen:           "a [frozen](../trouble/recovery.md#an-instance-is-frozen) guest, or one that runs twice",
	attention.StopBroken:       "a guest that runs although a stop is recorded for it",
	attention.Unplugged:        "a running guest that is cut off from its bridge or device",
	attention.NotReady:         "a guest that didn't get ready after a boot",
	attention.RolloutHalted:    "a rollout that has stopped because a guest didn't get ready",
	attention.RollInterrupted:  "a roll whose command has stopped",
	attention.Unreached:        "work that the applied spec asks for and that isn't under way, such as an impossible drain",
	attention.Stalled:          "an operation that gets no further, or that an interrupted command has left",
	attention.FenceDevice:      "a fence device or lease that fails its check",
	attention.PoolFilling:      "a pool that is over 90% full",
	attention.CopyHeld:         "a disk in the trash that may have data which exists nowhere else",
	attention.CannotStart:      "an adopted guest that [may not start again](../moving-in/adoption.md#will-it-start-again)",
	attention.BackupFailing:    "any backup, or a scheduled snapshot, that failed last time or can't work",
	attention.BackupOverdue:    "a backup that has missed its window, or is late by half its interval",
	attention.BackupDamaged:    "a kept backup that was found damaged",
	attention.BackupUnreadable: "a kept backup that the last verification couldn't read",
	attention.BackupUncopied:   "a newest backup that isn't in its `copy_to` bucket",
	attention.ReplicaBehind:    "a replica that has no host, or [is too old](../data/replicas.md#watch-its-age)",
	attention.Failover:         "guests that would not come back if their host died, although fencing is enabled",
	attention.NPlusOne:         "a fleet that lacks the room to lose a host; `info` without fencing or `survive`",
	attention.ServerDisk:       "a server with little room; `critical` if it soon couldn't start",
	attention.ReceiverFailing:  "a `notify` block whose last three attempts have failed",
	attention.Clock:            "a server whose clock differs from the others' by over a minute, or has jumped",
	attention.MemberUnhealthy:  "a server that is down or behind",
	attention.TooFewServers:    "two servers, or one that is left of three",
	attention.MemberUnfit:      "a server that [lacks something](server-configuration.md#what-a-server-needs) to lead",
	attention.Certificate:      "a server's certificate that ends within 30 days, or the authority's within 90",
	attention.Credential:       "a token or client certificate that is in use and ends within a week",
	attention.MemberOutdated:   "servers that have run different releases for four hours",
	attention.Setting:          "a `server.hcl` with which the server would not start again",
	attention.TaskFailing:      "a server's background task that keeps failing or hangs",
	attention.Repository:       "a followed branch that can't be fetched, is gone, or ends in an unsigned commit",
	attention.Overridden:       "a revision that was applied by hand over a followed branch or `spec_dir`",
	attention.SpecRefused:      "a watched folder or branch whose spec can't be applied",
	attention.Drift:            "any other [drift](#kinds-of-drift) that isn't ignored",
	attention.PlanWaiting:      "a plan that awaits approval",
}

func TestGeneratedKindsOfAttention(t *testing.T) {
	table := "\n| kind | is about | severity | notified after | includes |\n|---|---|---|--:|---|\n"
	for _, kind := range attention.Kinds() {
		if subjectsOfKinds[kind] == "" {
			t.Errorf("%s needs a row in subjectsOfKinds", kind)
		}
		var included []string
		for _, more := range attention.WithIncluded([]attention.Kind{kind})[1:] {
			included = append(included, "`"+string(more)+"`")
		}
		delay := attention.DelayOf(kind)
		if attention.SeverityOf(kind) == "critical" && kind != attention.HostSilent { // That is a warning at first.
			delay = min(delay, attention.CriticalDelay)
		}
		table += fmt.Sprintf("| `%s` | %s | %s | %.0f s | %s |\n", kind, subjectsOfKinds[kind],
			attention.SeverityOf(kind), delay.Seconds(), strings.Join(included, ", "))
	}
	checkGenerated(t, "docs/reference/attention.md", table)
}
