//go:build lab

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	backedUpAndReplicated = replicaBlock + `
  backup {
    interval = "24h"
    folder   = "nightly"
  }`
	suspectGuest = `
instance "suspect" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
}`
)

// TestUpgradeMemberByMember takes three servers from the previous release to this one, with no other step. Each member
// leads once it is upgraded, and the client is upgraded last.
func TestUpgradeMemberByMember(t *testing.T) {
	tier.Of(t, tier.All)
	previous, err := tooltest.Release(tooltest.PreviousRelease)
	if err != nil {
		t.Fatal(err)
	}
	f := newCounterFleet(t, 2, fmt.Sprintf(replicated, backedUpAndReplicated)+suspectGuest)
	f.program = previous
	c := serveByTrio(f)
	c.apply()
	c.run("stop", "suspect", "-hard", "-reason", "compromised", "-auto-approve").ok()
	before := c.ticks(replicatedDB)
	c.workForADay(1)

	for i, m := range c.members {
		c.restart(m, func() { m.program = "" })
		c.lead(m)
		c.workForADay(2 + i)
		if i == 0 { // An older member goes on with what the newer one has done.
			c.lead(c.members[1])
			c.workForADay(2)
		}
	}
	f.program = ""
	c.run("history", "-all").ok().says(fmt.Sprint("level ", state.Level))
	c.settled()
	for _, item := range c.status().Attention {
		if item.Severity != wire.SeverityInfo {
			t.Errorf("after the upgrade: %+v", item)
		}
	}
	c.run("operator", "snapshot", "save", filepath.Join(t.TempDir(), "fleet.snapshot")).ok()
	c.run("backup", "verify").ok()

	c.run("migrate", "-auto-approve", replicatedDB).ok().says("onto its replica")
	c.ranOn(before)
	c.holds(c.status().Volumes[0].Path, "-P 1 1M 1M", "-P 2 2M 1M", "-P 3 3M 1M", "-P 4 4M 1M")
	backups := c.listBackups()
	if slices.ContainsFunc(backups[1:], func(b wire.Backup) bool { return b.Parent == "" }) {
		t.Errorf("the upgrade has cost a full backup: %+v", backups)
	}
	c.run("restore", "-auto-approve", "-backup", backups[len(backups)-2].ID, replicatedDB).ok()
	c.holds(c.status().Volumes[0].Path, "-P 1 1M 1M", "-P 2 2M 1M", "-P 3 3M 1M", "-P 0 4M 1M")
	c.run("start", "-auto-approve", "suspect").ok()
	c.ticks("instance.suspect")
	c.witness.none(t)
}

// workForADay fills the nth MiB of the volume with n, and has it replicated and backed up. The recorded stop must hold,
// and the plan must be empty.
func (c *trio) workForADay(n int) {
	c.t.Helper()
	c.writeTo(replicatedDB, 1, fmt.Sprintf("write -P %[1]d %[1]dM 1M", n))
	c.awaitRound(replicatedDB)
	c.run("backup", "-auto-approve", replicatedDB).ok()
	c.run("plan", "-detailed-exitcode").ok().says("compromised")
	if in := c.instance("instance.suspect"); in.State != "stopped" {
		c.t.Fatalf("on day %d, the guest with the recorded stop is %s", n, in.State)
	}
}

// listBackups returns all backups, the oldest first.
func (f *fleet) listBackups() (all []wire.Backup) {
	list := "list"
	if !strings.Contains(f.run("backup", "-help").ok().stdout, "backup list") {
		list = "-list" // The first releases have no such subcommand.
	}
	decode(f.t, f.run("backup", list, "-json").ok().stdout, &all)
	slices.SortFunc(all, func(a, b wire.Backup) int { return a.At.Compare(b.At) })
	return all
}
