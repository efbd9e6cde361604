//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestFencingUnderFaults starts each scenario with one guest on kvm1. The trio's witness fails it if a guest runs twice.
func TestFencingUnderFaults(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	for name, scenario := range map[string]func(*guarded){
		"living hosts":        (*guarded).sparesLivingHosts,
		"Ceph":                (*guarded).tellsCephFromHost,
		"unfit BMC":           (*guarded).distrustsUnfitBMC,
		"failing BMC":         (*guarded).outlastsFailingBMC,
		"leaders killed":      (*guarded).outlastsLeaders,
		"leader on the host":  (*guarded).outlastsLeaderOnHost,
		"switched on by hand": (*guarded).noticesEarlyReturn,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGuarded(t, 2, fencePatience, map[string]string{"db": onFirst})
			scenario(g)
			g.spared("kvm2")
		})
	}
	t.Run("two hosts", func(t *testing.T) {
		t.Parallel()
		g := newGuarded(t, 5, fencePatience, map[string]string{"db": onFirst, "web": strings.Replace(onFirst, "1", "2", 1)})
		g.lab.Cut("kvm1")
		g.lab.KillHost("kvm2")
		g.comesBack("db", "kvm1")
		g.comesBack("web", "kvm2")
		g.spared("kvm3", "kvm4", "kvm5")
	})
}

// staysSuspect gives the leader time to fence kvm1 wrongly, ends the fault, and waits for the host.
func (g *guarded) staysSuspect(why string, mend func()) {
	g.t.Helper()
	g.shows("kvm1", "suspect", why)
	time.Sleep(fencePatience)
	mend()
	g.shows("kvm1", "up", "")
	g.spared("kvm1")
}

func (g *guarded) sparesLivingHosts() {
	before := g.ticks("instance.db")
	g.lab.PauseLibvirtd("kvm1")
	g.staysSuspect("its address answers", func() { g.lab.ResumeLibvirtd("kvm1") })

	leader := g.leader()
	leader.machine.Partition(g.lab.Host("kvm1").Address)
	g.staysSuspect("its libvirt answers member", leader.machine.Heal)

	g.lab.Cut("kvm1")
	g.lab.Cut("kvm2")
	g.staysSuspect("storm brake", func() { g.lab.Join("kvm2"); g.lab.Join("kvm1") })
	g.ranOn(before)
}

func (g *guarded) distrustsUnfitBMC() {
	before, block := g.ticks("instance.db"), g.lab.FenceBlock("kvm1")
	wrong := strings.Replace(block, labtest.BMCPassword, "wrong", 1)
	try := func(from, to, problem string) {
		g.edit("fencing.np.hcl", from, to)
		g.apply()
		g.shows("kvm1", "up", problem)
		g.lab.Cut("kvm1")
		g.staysSuspect("-by-hand", func() { g.lab.Join("kvm1") })
	}
	try(block, wrong, "password")
	g.lab.SetBMC("kvm1", labtest.BMCLying)
	try(wrong, block, "reports off while")
	g.ranOn(before)
}

// outlastsFailingBMC ends with the one lie that novaplan believes. The disk's lock must hold then.
func (g *guarded) outlastsFailingBMC() {
	in, before := g.instance("instance.db"), g.ticks("instance.db")
	g.lab.SetBMC("kvm1", labtest.BMCSilent)
	g.lab.Cut("kvm1")
	g.shows("kvm1", "fencing", "-by-hand")
	g.lab.SetBMC("kvm1", labtest.BMCLying)
	g.shows("kvm1", "fenced", "")
	g.awaitDefinition(in.Domain)
	time.Sleep(fencePatience)
	g.lab.Join("kvm1")
	g.shows("kvm1", "up", "reports off while")
	g.ranOn(before)
	g.settled()
}

func (g *guarded) awaitDefinition(domain string) {
	g.retry(200*time.Millisecond, func() error {
		_, err := g.lab.TryVirsh("kvm2", "domstate", domain)
		return err
	})
}

func (g *guarded) outlastsLeaders() {
	domain := g.instance("instance.db").Domain
	replace := func() {
		leader := g.leader()
		g.kill(leader)
		g.start(leader)
		g.healthy()
	}
	g.lab.SetBMC("kvm1", labtest.BMCSlow)
	g.lab.Cut("kvm1")
	for _, stage := range []string{"suspect", "fencing", "fenced"} {
		g.awaitStatus("kvm1 has been "+stage, func(s *wire.Status) error {
			f := s.Hosts[0].Fencing
			if f == nil || !slices.ContainsFunc(f.Steps, func(step wire.FenceStep) bool { return step.Stage == stage }) {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		replace()
	}
	g.awaitDefinition(domain)
	replace()
	g.comesBack("db", "kvm1")
	before := g.ticks("instance.db")
	g.lab.Join("kvm1")
	g.lab.StartLibvirtd("kvm1")
	g.shows("kvm1", "returning", "")
	replace()
	g.shows("kvm1", "up", "")
	g.ranOn(before)
	g.settled()
}

func (g *guarded) outlastsLeaderOnHost() {
	leader := g.leader()
	leader.machine.Unplug()
	g.kill(leader)
	g.lab.KillHost("kvm1")
	g.comesBack("db", "kvm1")
	g.shows("kvm1", "fenced", "2 of 3 members")
}

// noticesEarlyReturn holds the evacuation at its destination until the dead host is back.
func (g *guarded) noticesEarlyReturn() {
	domain := g.instance("instance.db").Domain
	g.lab.KillHost("kvm1")
	g.awaitDefinition(domain)
	g.lab.PauseLibvirtd("kvm2")
	g.lab.StartLibvirtd("kvm1")
	g.shows("kvm1", "returning", "")
	g.lab.ResumeLibvirtd("kvm2")
	g.shows("kvm1", "up", "")
	g.comesBack("db", "")
	g.settled()
	if all := g.domains(); len(all) != 1 {
		g.t.Errorf("the hosts have %v", all)
	}
}
