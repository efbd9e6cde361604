//go:build lab

package e2e

import (
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
)

// roundMoments are those of a round, which has no steps. Its files and its copier show them.
var roundMoments = []string{"reading", "sending", "merging"}

// replicaScenarios fill a replica, and make it the guest's disks.
func replicaScenarios() []killScenario {
	live, cold := []string{"migrate", trialDB}, []string{"migrate", "-cold", trialDB}
	replicates := func(k *trial) { k.awaitRound(trialDB) }
	hasReplica := has(made, "# more", replicaBlock)
	// What the replica has after the kill shows only when the guest stands on it.
	returns := inTurn(works, runs(live...), compares)
	failsOver := inTurn(works, replicates, fences, applies, compares, unfences)
	return []killScenario{
		{name: "replica-first", sequence: "place-replica", also: roundMoments[:2], then: failsOver,
			prepare: after(has(made), changes(guestFile, "# more", replicaBlock))("apply")},
		{name: "replica-round", also: roundMoments, sample: "merging", then: failsOver,
			prepare: after(hasReplica)("apply")},
		{name: "replica-round-lost", also: roundMoments, afterKill: inTurn(fences, goesBackOrNot),
			prepare: after(hasReplica, replicates, marks, works)("apply"), then: inTurn(hasOneInstant, unfences)},
		{name: "replica-live", sequence: "live migrate", ontoReplica: true, sample: "settle", also: []string{"migrating"},
			prepare: after(hasReplica)(live...), then: returns},
		{name: "replica-live-off", sequence: "live migrate", ontoReplica: true, from: "layer", user: switchesItOff,
			prepare: after(hasReplica)(live...), then: inTurn(compares, returns)},
		{name: "replica-cold", sequence: "cold migrate", ontoReplica: true, prepare: after(hasReplica)(cold...),
			then: returns},
		{name: "replica-cold-new", sequence: "cold migrate", ontoReplica: true, from: "define", user: startsNewDomain,
			prepare: after(hasReplica)(cold...), then: returns},
		{name: "replica-failover", sequence: "restore migrate", then: unfences,
			prepare: after(hasReplica, replicates, marks, works, fences, goesBack("root", "data"))("apply")},
	}
}

// goesBackOrNot approves that the disks get what they had when they were marked.
func goesBackOrNot(k *trial) {
	for disk, newest := range k.newest {
		k.approve(disk, k.marked[disk], newest)
	}
}

// hasOneInstant requires that all disks have gone back, or none.
func hasOneInstant(k *trial) {
	k.compare()
	if (k.newest["root"] == k.marked["root"]) != (k.newest["data"] == k.marked["data"]) {
		k.t.Errorf("the disks are of two instants: %q", k.newest)
	}
}

// killRound repeats an apply until one runs a round, and kills that at a moment.
func (k *trial) killRound(_ killScenario, moment string, command []string) bool {
	partner := k.hosts[1]
	before := k.stored()
	isAt := func() bool {
		if moment == "merging" {
			domains, _, err := partner.ConnectListAllDomains(1, 0)
			return err == nil && len(domains) > 0
		}
		return slices.ContainsFunc(k.stored(), func(f hostFile) bool {
			if moment == "reading" {
				return strings.Contains(f.path, "-scratch-")
			}
			return f.host == partner.Name && isGuestFile(f) && !slices.Contains(before, f)
		})
	}
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(time.Second) {
		p, ended := k.begin(append(command, "-auto-approve")...), make(chan struct{})
		go func() {
			defer close(ended)
			for _, more := p.line(); more; {
				_, more = p.line()
			}
		}()
		for isRunning := true; isRunning; {
			select {
			case <-ended:
				isRunning = false
			case <-time.After(time.Millisecond):
				if isAt() {
					p.signal(syscall.SIGKILL)
					<-ended
					return p.wait().code == -1
				}
			}
		}
		p.wait().ok()
	}
	return false
}

// isGuestFile reports whether a file is named like a guest's disk or layer.
func isGuestFile(f hostFile) bool {
	name := path.Base(f.path)
	return strings.HasPrefix(name, "np-") && !strings.HasPrefix(name, "np-image-") &&
		slices.Contains([]string{".qcow2", ".layer"}, path.Ext(name))
}
