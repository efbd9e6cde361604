package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestTheFlagHTDecidesWhereAGuestMovesLive(t *testing.T) {
	const listed, unlisted = observed.HTListed, observed.HTUnlisted
	for name, c := range map[string]struct {
		ht                      observed.HT
		qemu, libvirt, declared string // of the destination
		emulated, refused       bool
	}{
		"to Debian 13":          {ht: unlisted, qemu: "10000013", libvirt: "11003000", refused: true},
		"one core":              {qemu: "10000013", libvirt: "11003000"},
		"booted there":          {ht: listed, qemu: "10000013", libvirt: "11003000", emulated: true},
		"to a mended libvirt":   {ht: unlisted, qemu: "10000013", libvirt: "11010000"},
		"declared as mended":    {ht: unlisted, qemu: "10000013", libvirt: "11003000", declared: "true"},
		"declared as unmended":  {ht: unlisted, qemu: "10000013", libvirt: "11010000", declared: "false", refused: true},
		"within Debian 12":      {ht: unlisted, qemu: "7002022", libvirt: "9000000"},
		"back to Debian 12":     {ht: listed, qemu: "7002022", libvirt: "9000000", refused: true},
		"back to 8.2":           {ht: listed, qemu: "8002000", libvirt: "10000000"},
		"back to 8.2, emulated": {ht: listed, qemu: "8002000", libvirt: "10000000", emulated: true, refused: true},
		"to an unknown version": {ht: listed},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, inst("one", "small"))
			s.Hosts[1].Capabilities = map[string]string{
				"hypervisor_version": c.qemu, "libvirt_version": c.libvirt, "ignores_ht": c.declared,
			}
			w := newTestFleet(t, s)
			w.converge(s)
			w.alter("instance.one", func(in *state.Instance) {
				in.VirtType = map[bool]string{false: "kvm", true: "qemu"}[c.emulated]
				w.domain(in).HT = c.ht
			})
			p := w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{})
			if (len(p.Unplaced) > 0) != c.refused ||
				c.refused && !strings.Contains(p.Unplaced[0].Placement.Nearest.Message, "CPU flag ht") {
				t.Errorf("unplaced: %+v", p.Unplaced)
			}
		})
	}
}

func TestAGuestMovesColdOffAHostThatARollIsEmptying(t *testing.T) {
	for _, c := range []struct {
		stage       state.RollStage
		cold, moves bool
	}{{state.RollDraining, true, true}, {state.RollDraining, false, false}, {state.RollEmpty, true, false}} {
		s := fleetSpec(2, inst("one", "small"))
		w := newTestFleet(t, s)
		w.converge(s)
		w.setWave([]plan.Wave{{Hosts: []spec.Address{w.at("instance.one")}}}, 0, c.stage, false)
		p := w.plan(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskMigrate, Instance: "instance.one", Cold: c.cold}}})
		if moves := p.Blocked() == nil && len(p.Changes) == 1; moves != c.moves {
			t.Errorf("%+v: %+v, blocked by %+v", c, p.Changes, p.Blocked())
		}
	}
}
