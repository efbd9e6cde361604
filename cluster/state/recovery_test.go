package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// resolution keeps a new disk of an instance, at the destination of its migration if arrives is set.
func (m *machine) resolution(address spec.Address, arrives bool) Command {
	in, ok := m.st.Instances.Get(string(address))
	if !ok {
		return Command{Resolve: &Resolve{Kept: Instance{Address: address}}}
	}
	c := &Resolve{
		Generation: in.Generation, Kept: *in, Discarded: []Instance{*in}, Why: "resolved",
		Litter: []HostedDisk{in.Hosted(Disk{Role: DiskData, Path: "/p/overlay"})},
	}
	c.Kept.Generation, c.Kept.Disks = in.Generation+2, []Disk{{Role: "root", Path: fmt.Sprint("/p/", m.st.Index)}}
	if op := m.st.Busy(address); op != nil {
		c.Operation = op.ID
		if arrives && op.Action == Migrate {
			c.Finishes, c.Kept.Host = true, op.To
		}
	}
	return Command{Resolve: c}
}

// siteChange takes the site to a stage, or without one ends its outage.
func (m *machine) siteChange(stage SiteStage) Command {
	c := &SetSite{Stopped: []string{"b", "a"}, Started: []string{"b"}, Message: string(stage)}
	if m.st.Site != nil {
		c.Version = m.st.Site.Version
	}
	if stage != "" {
		c.Site = &Site{Stage: stage, Since: m.now}
	}
	return Command{SetSite: c}
}

// beginLeavingPool takes a rebuild of web0 in another pool as far as its new disk, and returns its result.
func (m *machine) beginLeavingPool() *Instance {
	in, _ := m.st.Instances.Get(string(web0))
	op, pool := actionOp("leave", RebuildOrRestore, web0), Pool{Path: "/shared", Shared: true}
	op.Build, op.Recovery = new(*in), &Recovery{Pool: pool, Pools: map[string]Pool{in.Disks[0].Path: pool}}
	m.take(nil, op)
	m.must(start(op.ID))
	built := op.Recovery.Relocate(in)
	built.Disks[0].Path = "/shared/new"
	m.must(Command{Step: &Step{Operation: op.ID, Epoch: 1, Step: "disks", Build: built}})
	return built
}

func machineLeavingPool(t *testing.T) (m *machine, built *Instance) {
	m = machineWithSpec(t, fleet(2, 1))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.runBuild(createOp("1", web0, h0))
	return m, m.beginLeavingPool()
}

func TestResolveLeavesTheDiskInALostPoolHeld(t *testing.T) {
	m, built := machineLeavingPool(t)
	c := m.resolution(web0, false)
	built.Generation = c.Resolve.Kept.Generation
	c.Resolve.Kept, c.Resolve.Finishes, c.Resolve.Litter = *built, true, nil
	m.must(c)
	if trash, ok := m.st.Trash.Get(built.UUID + "-leave"); !ok || !trash.IsHeld() || m.st.Trash.Len() != 1 {
		t.Errorf("%+v, among %d entries", trash, m.st.Trash.Len())
	}
}

func TestAFencedRecoveryLeavesItsDiskInTheNewPool(t *testing.T) {
	m, built := machineLeavingPool(t)
	fenced := fleet(2, 1)
	fenced.Hosts[0].Mode = spec.ModeFenced
	m.take(fenced)
	for _, left := range [][]Disk{nil, built.Disks} {
		m := *m
		m.must(Command{Finish: &Finish{Operation: "leave", Epoch: 1, Error: "its host is fenced", Left: left}})
		if !m.st.HasInTrash(h0, built.Pool, built.Disks[0].Path) || m.st.Trash.Len() != 1 {
			t.Errorf("with %v reported, the trash doesn't have it there alone", left)
		}
	}
}

// exerciseRecovery cancels and resolves migrations, gives up a pool and a host, and shuts the site down.
func exerciseRecovery(t *testing.T) *machine {
	m := machineWithSpec(t, fleet(3, 2))
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelTeams}})
	m.runBuild(createOp("1", web0, h0))
	m.runBuild(createOp("2", web1, h2))
	m.take(nil, migrateOp("3", web0, h0, h1))
	m.must(start("3"))
	cancel := Command{Cancel: &Cancel{Operations: []string{"3"}, Running: true, Reason: CancelledByHand}}
	for _, c := range []Command{cancel, m.resolution(web0, true), m.siteChange(SiteStopping)} {
		m.mustRefuse(NotReady, c)
	}
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelRealSize}})
	m.must(cancel)
	m.must(finish("3", CancelledByHand))
	m.wantPhase("3", Revoked)

	m.take(nil, migrateOp("4", web0, h0, h1))
	m.must(start("4"))
	m.must(Command{Revoke: &Revoke{Operation: "4", Epoch: 1}})
	m.must(Command{Step: &Step{Operation: "4", Epoch: 1, Step: "landed"}})
	m.must(m.resolution(web0, true))
	m.wantPhase("4", Done)
	for range 2 {
		m.now = m.now.Add(time.Hour)
		m.must(m.resolution(web0, false))
	}
	m.must(Command{Freeze: &Freeze{Instance: web0, Thaw: true}})
	restore := actionOp("5", RecreateDomain, web0)
	restore.Recovery = &Recovery{Blank: []string{"/p/data"}}
	m.runBuild(restore)
	done := finish("leave", "")
	done.Finish.Build = m.beginLeavingPool()
	m.must(done)

	m.must(Command{SetInventory: &SetInventory{
		Host: h1, Name: "h1", Claimed: true, Inventory: hostOf(m.st, h1).Inventory, URI: "sim://new",
	}})
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h2}}})
	retire := m.newApproval(fleet(2, 1))
	retire.Approve.Discard = []spec.Address{web1}
	m.must(retire)
	m.now = m.now.Add(2 * time.Hour)
	m.must(Command{Purge: &Purge{Trash: []string{InstanceUUID(testCluster, web1, 1)}, Abandoned: true}})

	m.take(nil, actionOp("6", Stop, web0))
	for _, stage := range []SiteStage{SiteStopping, SiteDown, SiteStarting} {
		m.must(m.siteChange(stage))
	}
	m.wantPhase("6", Cancelled)
	return m
}

func TestRecoveryLeavesOnlyTheResolvedGuest(t *testing.T) {
	st := restoredFrom(t, exerciseRecovery(t).st)
	if in, _ := st.Instances.Get(string(web0)); st.Instances.Len() != 1 || in.Host != h1 || in.Phase != Active {
		t.Errorf("%d instances, with %+v", st.Instances.Len(), in)
	}
	for _, trash := range st.Trash.All() {
		if trash.Instance != web0 {
			t.Errorf("the trash keeps %+v", trash)
		}
	}
}
